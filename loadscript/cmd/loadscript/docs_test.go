package main

import (
	"io"
	"testing"

	"github.com/streambus/streambus/tools/pages"
)

// docs/LOADSCRIPT_CLI.md matches the commands' help.
func TestDocs(t *testing.T) {
	pages.Same(t, "../../../docs/LOADSCRIPT_CLI.md", pages.Commands(newRoot(io.Discard, io.Discard)), *update)
}
