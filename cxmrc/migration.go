package cxmrc

import "strings"

// MigrationSSHOptions returns the ssh options with which a node logs in to the other nodes of its cluster. The
// receiver is a node's agent.conf.
func (c *Config) MigrationSSHOptions() []string {
	key := c.String("MIGRATION_KEY")
	if key == "" {
		return nil
	}
	// A shared connection could belong to another key, with other permissions.
	return []string{"-l", c.String("OWNER"), "-i", key, "-o", "IdentitiesOnly=yes", "-o", "ControlPath=none"}
}

// MigrationURI returns MIGRATION_URI with the user and the key of MIGRATION_KEY. A URI that uses another transport
// than ssh, or that names its own user or key, is returned unchanged. The receiver is a node's agent.conf.
func (c *Config) MigrationURI() string {
	uri, key := c.String("MIGRATION_URI"), c.String("MIGRATION_KEY")
	scheme, rest, _ := strings.Cut(uri, "://")
	authority, _, _ := strings.Cut(rest, "/")
	if key == "" || !strings.HasSuffix(scheme, "+ssh") || strings.Contains(authority, "@") || strings.Contains(rest, "keyfile=") {
		return uri
	}
	separator := "?"
	if strings.Contains(rest, "?") {
		separator = "&"
	}
	return scheme + "://" + c.String("OWNER") + "@" + rest + separator + "keyfile=" + key + "&no_tty=1"
}
