package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"one-clvm/admin/audit"
	"one-clvm/internal/command"
)

func TestIncompleteAuditDoesNotPrintSuccess(t *testing.T) {
	var out strings.Builder
	printFindings(&audit.State{Unasked: map[string]string{"node2": "oned cannot reach it"}}, nil, command.Stdio{Out: &out})
	assert.Equal(t, "the audit is incomplete: no findings on the nodes that answered\n", out.String())
}
