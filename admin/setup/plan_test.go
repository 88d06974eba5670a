package setup

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func site(manager string, f Family) Site {
	s := Site{FrontEnd: "fe", Nodes: []string{"node1", "node2"}, Disk: "/dev/mapper/san", Group: "vg-one", LockManager: manager, Datastore: 101, Family: f}
	if manager == "sanlock" {
		s.NFS = "nas:/homes"
	}
	return s
}

var families = []Family{debian, ubuntu, redHat}

func planned(t *testing.T, s Site) string {
	t.Helper()
	var text strings.Builder
	require.NoError(t, s.Write(&text))
	return text.String()
}

// What the playbook does to LVM, the cluster and OpenNebula, the plan does, too: each command of the roles is
// in one of the plans, with any word where the role has a variable.
func TestPlanIsThePlaybook(t *testing.T) {
	plain := strings.NewReplacer(" --yes", "", " --addtag one-clvm-unformatted", "", ` --cluster "{{ frontend_cluster }}"`, "", "'", "", `"`, "").Replace
	plans := ""
	for _, f := range families {
		plans += plain(planned(t, site("dlm", f)) + planned(t, site("sanlock", f)))
	}
	commands := regexp.MustCompile(`one_clvm\.san\.run:\n\s+argv: \[(.*)\]\n`)
	variable := regexp.MustCompile(`\\\{\\\{.*?\\\}\\\}`)
	// by the playbook alone: what a person types an answer to, or does not see twice
	alone := regexp.MustCompile(`^(chpasswd|apt-get|lvchange --deltag|vgimportdevices|modprobe|pcs cluster (node|start)|lvmdevices|onedatastore update|tm-clvm gfs2 journals|tee)`)
	files, err := filepath.Glob("../../packaging/ansible/roles/*/tasks/*.yml")
	require.NoError(t, err)
	found := 0
	for _, file := range files {
		if filepath.Base(file) == "leave.yml" { // takes a node out
			continue
		}
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, m := range commands.FindAllStringSubmatch(string(text), -1) {
			command := plain(strings.ReplaceAll(m[1], ", ", " "))
			if alone.MatchString(command) {
				continue
			}
			found++
			pattern := variable.ReplaceAllString(regexp.QuoteMeta(command), `\S+`)
			assert.Regexp(t, `(?m)(^|\|\| )`+pattern, plans, "%s: %s", filepath.Base(filepath.Dir(filepath.Dir(file))), command)
		}
	}
	assert.Greater(t, found, 10)
}

// Ubuntu's cloud kernels have the modules dlm and gfs2 in a separate package.
func TestPlanInstallsKernelModulesOnlyForDLMOnUbuntu(t *testing.T) {
	const modules = "linux-modules-extra-$(uname -r)"
	assert.Contains(t, planned(t, site("dlm", ubuntu)), modules)
	assert.NotContains(t, planned(t, site("sanlock", ubuntu)), modules)
	assert.NotContains(t, planned(t, site("dlm", debian)), modules)
}

// The names of packages are those that the playbook installs.
func TestPackagesAreThoseOfThePlaybook(t *testing.T) {
	text, err := os.ReadFile("../../packaging/ansible/roles/node/vars/main.yml")
	require.NoError(t, err)
	_, both, _ := strings.Cut(string(text), "dlm:")
	dlm, sanlock, _ := strings.Cut(both, "sanlock:\n")
	for manager, part := range map[string]string{"dlm": dlm, "sanlock": sanlock} {
		for _, f := range families {
			m := regexp.MustCompile(`(?s)` + f.Name + `: \[(.*?)\]`).FindStringSubmatch(part)
			require.NotNil(t, m, f.Name)
			names := strings.Join(strings.Fields(strings.ReplaceAll(m[1], ",", " ")), " ")
			assert.Equal(t, "lvm2 "+names, f.Packages[manager], "%s %s", f.Name, manager)
		}
	}
}

func TestFamilyOf(t *testing.T) {
	for release, want := range map[string]string{
		"ID=debian\n": "Debian",
		"NAME=Ubuntu\nID=ubuntu\nID_LIKE=debian\n":       "Ubuntu",
		"ID=\"rocky\"\nID_LIKE=\"rhel centos fedora\"\n": "RedHat",
		"ID=\"rhel\"\nID_LIKE=\"fedora\"\n":              "RedHat",
		"":                                               "Debian",
	} {
		assert.Equal(t, want, FamilyOf(release).Name, release)
	}
}

// All words of a plan are pasted into a shell.
func TestPlanRefusesWhatAShellWouldRead(t *testing.T) {
	for field, change := range map[string]func(*Site){
		"host":         func(s *Site) { s.Nodes[1] = "node2;reboot" },
		"disk":         func(s *Site) { s.Disk = "/dev/$(reboot)" },
		"volume group": func(s *Site) { s.Group = "vg one" },
		"lock manager": func(s *Site) { s.LockManager = "clvmd" },
		"--nodes":      func(s *Site) { s.Nodes = s.Nodes[:1] },
		"--nfs":        func(s *Site) { s.LockManager, s.NFS = "sanlock", "" },
	} {
		s := site("dlm", families[0])
		change(&s)
		var text strings.Builder
		assert.ErrorContains(t, s.Write(&text), field)
		assert.Empty(t, text.String())
	}
}

func TestPlanAcceptsDisksByPath(t *testing.T) {
	for _, disk := range []string{
		"/dev/disk/by-path/ip-10.0.0.1:3260-iscsi-iqn.2003-01.org.example:san-lun-0",
		"/dev/disk/by-path/pci-0000:04:00.0-fc-0x500a098187f93622-lun-1",
	} {
		s := site("dlm", debian)
		s.Disk = disk
		assert.Contains(t, planned(t, s), " vg-one "+disk+"\n")
	}
}

func TestPlanRefusesContradictions(t *testing.T) {
	for message, change := range map[string]func(*Site){
		`lists "Node1" twice`:          func(s *Site) { s.Nodes = []string{"node1", "node2", "Node1"} },
		"--nfs has no effect with dlm": func(s *Site) { s.NFS = "nas:/homes" },
		"invalid --datastore -1":       func(s *Site) { s.Datastore = -1 },
	} {
		s := site("dlm", debian)
		change(&s)
		assert.ErrorContains(t, s.Validate(), message)
	}
}

func TestPlanRefusesUnsupportedReleases(t *testing.T) {
	for _, c := range []struct{ osRelease, dlm, sanlock string }{
		{"ID=debian\nVERSION_ID=\"13\"\n", "", ""},
		{"ID=ubuntu\nID_LIKE=debian\nVERSION_ID=\"24.04\"\n", "", ""},
		{"ID=ubuntu\nID_LIKE=debian\nVERSION_ID=\"22.04\"\n", "LVM-activate", ""},
		{"ID=\"almalinux\"\nID_LIKE=\"rhel centos fedora\"\nVERSION_ID=\"9.6\"\n", "", ""},
		{"ID=\"almalinux\"\nID_LIKE=\"rhel centos fedora\"\nVERSION_ID=\"10.0\"\n", "neither dlm nor GFS2", ""},
		{"ID=fedora\nVERSION_ID=42\n", "", ""},
		{"ID=\"opensuse-leap\"\nID_LIKE=\"suse opensuse\"\nVERSION_ID=\"15.6\"\n", "SUSE", "SUSE"},
	} {
		for manager, message := range map[string]string{"dlm": c.dlm, "sanlock": c.sanlock} {
			if err := site(manager, FamilyOf(c.osRelease)).Validate(); message == "" {
				assert.NoError(t, err, c.osRelease)
			} else {
				assert.ErrorContains(t, err, message, c.osRelease)
			}
		}
	}
}

func TestPlanInstallsOneFenceAgent(t *testing.T) {
	for version, want := range map[string]string{"12": "fence-agents ipmitool", "13": "fence-agents-ipmilan"} {
		text := planned(t, site("dlm", FamilyOf("ID=debian\nVERSION_ID=\""+version+"\"\n")))
		assert.Equal(t, []string{want}, regexp.MustCompile(`fence-agents[a-z -]*[a-z]`).FindAllString(text, -1))
		assert.Regexp(t, `--no-install-recommends .* pacemaker `, text)
	}
}

// A command that reads standard input would swallow the following lines of a pasted block.
func TestPlanCanBePasted(t *testing.T) {
	readsInput := regexp.MustCompile(`\b(apt-get|dnf|passwd|pcs host auth|pcs cluster destroy|vgcreate|ssh) `)
	for _, f := range families {
		text := planned(t, site("dlm", f)) + "\n" + planned(t, site("sanlock", f))
		assert.NotContains(t, text, "/dev/stdin", "OpenNebula's CLI accepts only regular files")
		for block := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
			lines := strings.Split(block, "\n")
			for _, line := range lines[:len(lines)-1] {
				if readsInput.MatchString(line) && !strings.HasPrefix(line, "#") {
					assert.Regexp(t, ` <|ssh -n `, line)
				}
			}
		}
	}
}
