package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/streambus/streambus/internal/columns"
)

// flagGroup is a section of the help of run. It lists its flags in the order in which they are printed.
type flagGroup struct{ title, names string }

// commonFlags are the ten that most people need.
var commonFlags = flagGroup{"Common flags", "brokers command-config scenario topic rate duration nodes out live-report quiet"}

// otherFlagGroups hold all the remaining flags of run.
var otherFlagGroups = []flagGroup{
	{"Script flags", "param only seed allow-read max-steps import-omb omb-driver"},
	{"Result flags", "format correctness-only prometheus remote-write repeat ab"},
	{"Cluster flags", "cluster streambus kafka-home only-new-topics skip-topic-check prepare-limit"},
	{"Security flags", "tls tls-ca tls-cert tls-key tls-keystore tls-keystore-password-file tls-truststore " +
		"tls-truststore-password-file tls-server-name tls-allow-cn sasl-mechanism sasl-user sasl-password-file sasl-token-file"},
	{"Schema registry flags", "schema-registry register-schemas schema-registry-user schema-registry-password-file " +
		"schema-registry-token-file schema-registry-ca schema-registry-cert schema-registry-key"},
	{"Hook flags", "hook while hook-timeout expect-restarts waive"},
	{"Replay flags", "allow-captured-topic mask-secret-file skip-unmaskable allow-copies read-as trust-schema-ids"},
	{"Distributed run flags", "segment run-id start-at"},
}

// settingFlags describes the settings that people write like flags. They are not flags of the command, because a script
// may declare parameters with these names.
func settingFlags(hasScript bool) *pflag.FlagSet {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	if !hasScript {
		flags.String("scenario", "", "instead of a script, run the bundled one with this `name`: "+strings.Join(scenarioNames, ", "))
		flags.String("topic", "", "instead of a script, send a constant load to the topic with this `name`")
	}
	flags.String("rate", "", "the load's `rate`, such as 5k/s")
	flags.String("duration", "", "the load's length, as a `time` such as 30s or 5m")
	flags.String("nodes", "", "start `N` embedded brokers (default 1)")
	return flags
}

// usage returns the group's section, without the flags that are hidden or missing from all the sets.
func (g flagGroup) usage(sets ...*pflag.FlagSet) string {
	group := pflag.NewFlagSet(g.title, pflag.ContinueOnError)
	group.SortFlags = false
	for name := range strings.FieldsSeq(g.names) {
		for _, set := range sets {
			if f := set.Lookup(name); f != nil {
				group.AddFlag(f)
			}
		}
	}
	return g.title + ":\n" + group.FlagUsages()
}

func otherFlagUsages(flags *pflag.FlagSet) string {
	var text strings.Builder
	for _, g := range otherFlagGroups {
		text.WriteString("\n" + g.usage(flags))
	}
	return text.String()
}

// printRunHelp prints the help of run without a script. The common flags are on its first screen.
func printRunHelp(cmd *cobra.Command, w io.Writer) {
	text := fmt.Sprintf("%s.\n\nUsage:\n  %s\n\n%s\n%s\n\nExamples:\n%s\n%s", cmd.Short, cmd.UseLine(),
		commonFlags.usage(cmd.Flags(), settingFlags(false)), cmd.Long, cmd.Example, otherFlagUsages(cmd.Flags()))
	_, _ = io.WriteString(w, columns.Help(text, columns.Of(w)))
}

// flagsAfterParams returns the flags that the help of a command lists below the parameters that a script declares.
func flagsAfterParams(cmd *cobra.Command, declared []string) string {
	flags, settings := cmd.Flags(), settingFlags(true)
	flags.Lookup("brokers").Hidden = slices.Contains(declared, "brokers")
	if cmd.Name() != "run" {
		return "Flags:\n" + flags.FlagUsages()
	}
	settings.VisitAll(func(f *pflag.Flag) { f.Hidden = slices.Contains(declared, f.Name) })
	return commonFlags.usage(flags, settings) + otherFlagUsages(flags)
}
