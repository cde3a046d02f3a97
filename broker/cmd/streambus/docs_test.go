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

var rewrite = flag.Bool("rewrite", false, "regenerate the reference pages and the scripts' golden files")

// TestDocs checks that the CLI and settings reference pages match the program.
func TestDocs(t *testing.T) {
	connection := &cobra.Command{Short: "Connection flags", Long: connectionHelp}
	new(remote).flags(connection)
	page := pages.Commands(rootCommand(), connection,
		&cobra.Command{Short: "Positions", Long: positionsHelp},
		&cobra.Command{Short: "Copying a topic", Long: copyHelp},
		&cobra.Command{Short: "Quota entities", Long: quotaEntitiesHelp},
		&cobra.Command{Short: "Quota keys", Long: quotaKeysHelp},
		&cobra.Command{Short: "Schema files", Long: schemaFileHelp},
		&cobra.Command{Short: "Bucket arguments", Long: bucketHelp},
		&cobra.Command{Short: "Findings in log files", Long: findingsHelp},
	)
	pages.Same(t, "../../../docs/reference/cli.md", page, *rewrite)
	var settings bytes.Buffer
	if err := config.Docs(&settings); err != nil {
		t.Fatal(err)
	}
	pages.Same(t, "../../../docs/reference/settings.md", settings.Bytes(), *rewrite)
}

// TestEveryCommandHasHelp requires a summary of every command, and an example of those with flags.
func TestEveryCommandHasHelp(t *testing.T) {
	var check func(c *cobra.Command)
	check = func(c *cobra.Command) {
		if c.Short == "" || strings.HasSuffix(c.Short, ".") {
			t.Errorf("%s: bad summary %q", c.CommandPath(), c.Short)
		}
		if c.Parent() != nil && !c.HasSubCommands() && c.HasAvailableLocalFlags() && c.Example == "" {
			t.Errorf("%s has flags and no example", c.CommandPath())
		}
		for _, sub := range c.Commands() {
			check(sub)
		}
	}
	check(rootCommand())
}
