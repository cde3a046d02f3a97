package main

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/internal/columns"
)

func checkCommand() *cobra.Command {
	var s settings
	c := &cobra.Command{
		Use:   "check [FILE]",
		Short: "Validate a broker configuration; exit 78 if it is invalid",
		Long: `Validate a broker configuration, and report what is invalid, missing or without effect. The environment
(STREAMBUS_NUM_PARTITIONS) applies as it does to a broker. The command reads certificates and other files that the settings
name, but opens no port and writes nothing.`,
		Example: "  streambus config check streambus.yaml\n  streambus config check server.properties --set num.partitions=3",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				if s.file != "" {
					return fmt.Errorf("%w: specify one file, not both %s and %s", errUsage, args[0], s.file)
				}
				s.file = args[0]
			}
			if s.file == "" && s.dataDir == "" && len(s.set) == 0 && !slices.ContainsFunc(os.Environ(), isSetting) {
				_, err := fmt.Fprintln(columns.Fit(c.OutOrStdout()), "nothing to check: specify a file, as in `streambus config check streambus.yaml`")
				return err
			}
			if err := check(&s, columns.Fit(c.OutOrStdout()), messages(c)); err != nil {
				return failure{err}
			}
			return nil
		},
	}
	s.flags(c)
	return c
}

func isSetting(variable string) bool { return strings.HasPrefix(variable, "STREAMBUS_") }

// noEffectKeys returns the configured keys that have no effect.
func noEffectKeys(cfg *config.Config) []string {
	keys := make([]string, len(cfg.Unused))
	for i, x := range cfg.Unused {
		keys[i] = x.Key
	}
	return keys
}

// check prints the errors and warnings that a broker would print at startup.
func check(s *settings, out, notes io.Writer) error {
	cfg, err := s.load()
	if err != nil {
		return err
	}
	for _, i := range cfg.Unused {
		fmt.Fprintf(notes, "note: %s: %s has no effect here: %s\n", i.Source, i.Key, i.Why)
	}
	for _, w := range cfg.Warnings {
		fmt.Fprintln(notes, "warning:", w)
	}
	what := s.file
	if what == "" {
		what = "the configuration from --set and the environment"
	}
	for _, l := range cfg.Listeners() {
		if lacks := cfg.MissingProtection(l); lacks != "" {
			fmt.Fprintf(notes, "note: listener %s on %s is reachable from other hosts and has %s; the broker needs --insecure to start\n",
				l.Name, l.Bind.Addr(), lacks)
		}
	}
	lines, warnings, err := broker.Describe(cfg)
	if err != nil {
		return err
	}
	for _, w := range warnings {
		fmt.Fprintln(notes, "warning:", w)
	}
	for _, l := range lines {
		fmt.Fprintln(out, l)
	}
	switch {
	case cfg.DataDir() != "":
		_, err = fmt.Fprintf(out, "%s is valid\n", what)
	case len(cfg.Servers()) > 0:
		_, err = fmt.Fprintf(out, "%s is valid, but the broker also needs a data directory: set log.dirs, or pass --data-dir\n", what)
	default:
		_, err = fmt.Fprintf(out, "%s is valid; without log.dirs or --data-dir, the broker keeps its data in ./%s\n", what, defaultDataDir)
	}
	return err
}
