package debian

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"one-clvm/internal/run"
)

// Release is the code name of a Debian release.
type Release string

// Debian 12 and Debian 13.
const (
	Bookworm Release = "bookworm"
	Trixie   Release = "trixie"
)

// selectRelease rewrites apt source lines so that they refer to release on the same mirrors. It keeps the main,
// updates and security suites, and drops the others, such as backports. An empty release changes nothing.
func selectRelease(sources string, release Release) (string, error) {
	if release == "" {
		return sources, nil
	}
	var lines []string
	for line := range strings.Lines(sources) {
		fields := strings.Fields(line) // deb URI SUITE COMPONENT
		if len(fields) != 4 || fields[3] != "main" {
			continue
		}
		suite := string(release)
		if _, suffix, found := strings.Cut(fields[2], "-"); found {
			if suffix != "updates" && suffix != "security" {
				continue
			}
			suite += "-" + suffix
		}
		if line := fmt.Sprintf("deb %s %s main\n", fields[1], suite); !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	if len(lines) == 0 {
		return "", fmt.Errorf("cannot find a mirror for %s: apt has no Debian source with the component main; add one to /etc/apt/sources.list", release)
	}
	return strings.Join(lines, ""), nil
}

var kernelDependency = regexp.MustCompile(`(?m)^\s*Depends: (linux-image-\S+)$`)

// DownloadKernel downloads the kernel package that metaPackage depends on in release, and returns the path of the
// package file. It keeps apt's state below work, so the package lists of this machine do not change.
func DownloadKernel(ctx context.Context, work string, release Release, metaPackage string) (string, error) {
	directory := filepath.Join(work, "apt")
	options, err := createAptState(ctx, directory, release)
	if err != nil {
		return "", err
	}
	runApt := func(program string, args ...string) (run.Result, error) {
		return run.Exec{}.Run(ctx, run.Cmd{Path: program, Args: slices.Concat(options, args), Dir: directory, Env: proxyEnvironment()})
	}
	if _, err := runApt("apt-get", "update", "-qq", "--error-on=any"); err != nil {
		return "", fmt.Errorf("fetch the package lists of %s: %w", release, err)
	}
	dependencies, err := runApt("apt-cache", "depends", metaPackage)
	if err != nil {
		return "", fmt.Errorf("find the kernel of %s: %w", release, err)
	}
	match := kernelDependency.FindSubmatch(dependencies.Stdout)
	if match == nil {
		return "", fmt.Errorf("find the kernel of %s: %s depends on no kernel package", release, metaPackage)
	}
	name := string(match[1])
	if _, err := runApt("apt-get", "download", name); err != nil {
		return "", fmt.Errorf("download the kernel of %s: %w", release, err)
	}
	files, err := filepath.Glob(filepath.Join(directory, name+"_*.deb"))
	if err != nil || len(files) != 1 {
		return "", fmt.Errorf("apt-get download %s created %v, expected one package file", name, files)
	}
	return files[0], nil
}

// createAptState creates an empty apt state for release in directory, and returns the options that select it.
func createAptState(ctx context.Context, directory string, release Release) ([]string, error) {
	sources, err := releaseSources(ctx, release)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Join(directory, "lists/partial"), 0o755); err != nil {
		return nil, fmt.Errorf("configure apt: %w", err)
	}
	list := filepath.Join(directory, "sources.list")
	if err := os.WriteFile(list, []byte(sources), 0o644); err != nil {
		return nil, fmt.Errorf("configure apt: %w", err)
	}
	var options []string
	for _, option := range []string{
		"Dir::Etc::SourceList=" + list, "Dir::Etc::SourceParts=" + os.DevNull, "Dir::State::Status=" + os.DevNull,
		"Dir::State::Lists=" + filepath.Join(directory, "lists"), "Dir::Cache=" + directory,
		"Acquire::Languages=none", "APT::Sandbox::User=root",
	} {
		options = append(options, "-o", option)
	}
	return options, nil
}

// releaseSources returns the apt source lines for release on the mirrors of this machine.
func releaseSources(ctx context.Context, release Release) (string, error) {
	sources, err := aptSources(ctx)
	if err != nil {
		return "", err
	}
	return selectRelease(sources, release)
}
