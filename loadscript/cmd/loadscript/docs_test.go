package main

import (
	"io"
	"regexp"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/streambus/streambus/tools/pages"
)

// sharedFlagGroups are the flags of run that other commands have too. The page prints each group once.
var sharedFlagGroups = []struct{ title, names string }{
	{"Script flags", "allow-copies|allow-read|brokers|command-config|import-omb|mask-secret-file|max-steps|omb-driver|" +
		"only|param|read-as|schema-registry|seed|skip-unmaskable|trust-schema-ids"},
	{"Security flags", "sasl-.*|tls.*"},
	{"Registry security flags", "schema-registry-.*"},
	{"Setup flags", "allow-captured-topic|cluster|kafka-home|only-new-topics|prepare-limit|register-schemas|" +
		"skip-topic-check|streambus"},
	{"Hook flags", "expect-restarts|hook|hook-timeout|waive|while"},
}

// docs/reference/loadscript-cli.md matches the commands' help.
func TestDocs(t *testing.T) {
	root := newRoot(io.Discard, io.Discard)
	run, _, err := root.Find([]string{"run"})
	if err != nil {
		t.Fatal(err)
	}
	var shared []*cobra.Command
	for _, g := range sharedFlagGroups {
		group, names := &cobra.Command{Short: g.title}, regexp.MustCompile("^("+g.names+")$")
		run.Flags().VisitAll(func(f *pflag.Flag) {
			if names.MatchString(f.Name) {
				group.PersistentFlags().AddFlag(f)
			}
		})
		if !group.HasPersistentFlags() {
			t.Fatalf("run has none of the %s", g.title)
		}
		shared = append(shared, group)
	}
	pages.Same(t, "../../../docs/reference/loadscript-cli.md", pages.Commands(root, shared...), *update)
}
