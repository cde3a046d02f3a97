package main

import (
	"io"
	"testing"

	"github.com/streambus/streambus/tools/pages"
)

// docs/reference/loadscript-cli.md matches the commands' help.
func TestDocs(t *testing.T) {
	pages.Same(t, "../../../docs/reference/loadscript-cli.md", pages.Commands(newRoot(io.Discard, io.Discard)), *update)
}
