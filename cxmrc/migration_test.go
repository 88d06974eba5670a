package cxmrc

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func parseAgent(t *testing.T, text string) *Config {
	t.Helper()
	cfg, err := Parse(strings.NewReader("ALLOWED_VGS=vg-one\n"+text), AgentPath, Agent)
	require.NoError(t, err)
	return cfg
}

func TestMigrationURI(t *testing.T) {
	const key = "MIGRATION_KEY=/etc/one-clvm/migration.key\n"
	for text, want := range map[string]string{
		"":  "qemu+ssh://%s/system",
		key: "qemu+ssh://oneadmin@%s/system?keyfile=/etc/one-clvm/migration.key&no_tty=1",
		key + `MIGRATION_URI="qemu+ssh://%s-fast/system?proxy=native"`: "qemu+ssh://oneadmin@%s-fast/system?proxy=native&keyfile=/etc/one-clvm/migration.key&no_tty=1",
		key + `MIGRATION_URI="qemu+tls://%s/system"`:                   "qemu+tls://%s/system",
		key + `MIGRATION_URI="qemu+ssh://root@%s/system"`:              "qemu+ssh://root@%s/system",
		key + `MIGRATION_URI="qemu+ssh://%s/system?keyfile=/k"`:        "qemu+ssh://%s/system?keyfile=/k",
	} {
		assert.Equal(t, want, parseAgent(t, text).MigrationURI(), text)
	}
}

func TestMigrationSSHOptions(t *testing.T) {
	assert.Empty(t, parseAgent(t, "").MigrationSSHOptions())
	options := parseAgent(t, "MIGRATION_KEY=/k\nOWNER=one\n").MigrationSSHOptions()
	assert.Equal(t, "-l one -i /k -o IdentitiesOnly=yes -o ControlPath=none", strings.Join(options, " "))
}
