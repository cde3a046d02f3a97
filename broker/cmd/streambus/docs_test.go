package main

import (
	"bytes"
	"flag"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/tools/pages"
)

var rewrite = flag.Bool("rewrite", false, "write docs/reference/cli.md anew, and what the scripts compare with")

// TestDocs: docs/reference/cli.md and docs/reference/settings.md are what the program says of itself.
func TestDocs(t *testing.T) {
	pages.Same(t, "../../../docs/reference/cli.md", pages.Commands(rootCommand()), *rewrite)
	var settings bytes.Buffer
	if err := config.Docs(&settings); err != nil {
		t.Fatal(err)
	}
	pages.Same(t, "../../../docs/reference/settings.md", settings.Bytes(), *rewrite)
}

// TestEveryCommandTeaches: a line that says what it is, and an example where there is something to give.
func TestEveryCommandTeaches(t *testing.T) {
	var look func(c *cobra.Command)
	look = func(c *cobra.Command) {
		if c.Short == "" || strings.HasSuffix(c.Short, ".") {
			t.Errorf("%s: its short text is %q", c.CommandPath(), c.Short)
		}
		if c.Parent() != nil && !c.HasSubCommands() && c.HasAvailableLocalFlags() && c.Example == "" {
			t.Errorf("%s has flags and no example", c.CommandPath())
		}
		for _, sub := range c.Commands() {
			look(sub)
		}
	}
	look(rootCommand())
}
