package datastore

import (
	"encoding/base64"
	"fmt"
	"os"
	"path"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/diskimage/diskimagetest"
	"one-clvm/opennebula"
	"one-clvm/test/fakeoned"
)

// registration is a datastore as the manual makes it, of an oned of some release, which calls the driver.
type registration struct {
	*bench
	*opennebula.Client
	oned      *fakeoned.Server
	datastore int
}

func startRegistration(t *testing.T, release string) *registration {
	t.Helper()
	oned, err := fakeoned.Listen("127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, oned.Close()) })
	r := &registration{bench: newBench(t), oned: oned}
	r.Version, err = opennebula.ParseVersion(release)
	require.NoError(t, err)
	oned.Be(r.Version)
	r.datastore, err = oned.CreateDatastore("NAME   = \"images\"\nDS_MAD = \"clvm\"\nTM_MAD = \"clvm\"\nSAFE_DIRS = \"" + r.safe + "\"")
	require.NoError(t, err)
	oned.Change(fakeoned.Datastores, r.datastore, map[string]string{"BASE_PATH": r.base + "//100"})
	oned.Store(func(verb string, id int, document string) (string, error) {
		r.stdout.Reset()
		r.Stdin = strings.NewReader(document)
		err := r.Driver.Do(t.Context(), verb, []string{strconv.Itoa(id)})
		return r.stdout.String(), err
	})
	r.Client, err = opennebula.NewClient(opennebula.Config{Endpoint: oned.URL(), Session: fakeoned.Session})
	require.NoError(t, err)
	return r
}

// create is `oneimage create`, until the driver has ended.
func (r *registration) create(template string) *opennebula.Image {
	r.Helper()
	id, err := r.AllocateImage(r.Context(), template, r.datastore)
	require.NoError(r, err)
	var image *opennebula.Image
	require.Eventually(r, func() bool {
		image, err = r.Client.Image(r.Context(), id)
		return err != nil || image.State == opennebula.ImageReady || image.State == opennebula.ImageError
	}, time.Minute, time.Millisecond)
	require.NoError(r, err)
	return image
}

// What the README shows is kept as the archive that it is, with the size of its disk, and is deleted
// again. Up to 7.2 oned tells nobody of SIZE.
func TestArchivesUnderEveryRelease(t *testing.T) {
	for _, release := range []string{"3.6.3", "3.8.5", "4.4.1", "4.14.2", "5.4.13", "5.12.12", "6.0.3", "6.8.3", "6.10.5", "7.2.0", "7.4.0"} {
		t.Run(release, func(t *testing.T) {
			r := startRegistration(t, release)
			told := int64(8192) // DEFAULT_LV_SIZE
			if r.Version.AtLeast(7, 4, 0) {
				told = 1024
			}
			archive := r.file("rootfs.tgz", r.tgz())
			for template, size := range map[string]string{
				"MODE   = \"TGZ\"     # an archive\nFSTYPE = \"ext4\"\nSIZE   = \"1G\"": "",
				"MODE=\"Tgz\"\nFS=\"EXT4\"\nSIZE=\"1G\"\nLV_SIZE=\"1G\"":                "1G",
			} {
				image := r.create(fmt.Sprintf("NAME=\"debian-root\"\nPATH=%q\n%s\n", archive, template))
				require.Equal(t, opennebula.ImageReady, image.State, image.Template["ERROR"])
				assert.Equal(t, told, image.Size)
				assert.Equal(t, size, image.Template["SIZE"])
				assert.Equal(t, r.base+"//100", strings.TrimSuffix(image.Source, "/"+path.Base(image.Source)), "as OpenNebula's own drivers want it")
				have, err := os.ReadFile(image.Source)
				require.NoError(t, err)
				assert.Equal(t, r.tgz(), have)
				require.NoError(t, r.DeleteImage(t.Context(), image.ID))
				assert.NoFileExists(t, image.Source)
				assert.Empty(t, r.oned.Document(fakeoned.Images, image.ID))
			}
		})
	}
}

// What no VM could be made of is refused when it is registered.
func TestImagesThatAreRefusedAtOnce(t *testing.T) {
	r := startRegistration(t, "7.4.0")
	good := r.tgz()
	large := r.packed("gzip", diskimagetest.Tar(t, diskimagetest.Member{Name: "etc", Content: make([]byte, 1<<20)})) // stat reads its beginning
	for _, c := range []struct {
		archive       []byte
		template, why string
	}{
		{good, `MODE="ZIP"`, "ZIP"}, {good, `MODE="TGZ" FSTYPE="ntfs"`, "ntfs"}, {good, `MODE="TGZ" FSTYPE="vfat"`, "vfat"}, {good, `MODE="TGZ" FSTYPE="swap"`, "swap"},
		{good, `MODE="TGZ" LV_SIZE="8 GB"`, "8 GB"}, {good, `MODE="TGZ" UNPACK="1"`, "UNPACK"},
		{r.archive("etc", "/srv/root/etc"), `MODE="TGZ"`, "/srv/root/etc"}, {r.archive("root/etc", "root/usr"), `MODE="TGZ"`, "tar -C root"},
		{large[:len(large)-9], `MODE="TGZ"`, "the archive is truncated"}, {append(good, "behind"...), `MODE="TGZ"`, "something else behind"},
	} {
		image := r.create(fmt.Sprintf("NAME=\"x\" PATH=%q %s", r.file("rootfs.tgz", c.archive), c.template))
		assert.Equal(t, opennebula.ImageError, image.State, c.template)
		assert.Contains(t, image.Template["ERROR"], c.why)
		require.NoError(t, r.DeleteImage(t.Context(), image.ID))
	}
}

// Both ways of handing the document over, and what does not fit together.
func TestHowOnedCalls(t *testing.T) {
	b := newBench(t)
	packed := base64.StdEncoding.EncodeToString([]byte(b.document(image{"ID": "7", "SIZE": "8"}, nil)))
	for name, c := range map[string]struct {
		argv  []string
		stdin string
		want  string
	}{
		"up to 6.6": {[]string{packed, "7"}, "", ""}, "-i": {[]string{"-", "7"}, packed, ""}, "since 6.8": {[]string{"7"}, packed, ""},
		"another image": {[]string{"8"}, packed, "it is about image 7"}, "no document": {[]string{"7"}, "", "DS_DRIVER_ACTION_DATA"},
		"no id": {nil, packed, "expected [DOCUMENT] ID"},
	} {
		b.Stdin = strings.NewReader(c.stdin)
		err := b.Driver.Do(t.Context(), "mkfs", c.argv)
		if c.want == "" {
			require.NoError(t, err, name)
			continue
		}
		require.ErrorContains(t, err, c.want, name)
	}
	require.ErrorIs(t, b.Driver.Do(t.Context(), "ln", nil), opennebula.ErrUsage)
	b.DryRun, b.asked = true, nil
	require.NoError(t, b.do("mkfs", image{"SIZE": "8"}, nil))
	assert.Contains(t, b.stdout.String(), "1. node1: make image 7")
	assert.Empty(t, b.asked)
}
