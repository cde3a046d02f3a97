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
)

func checkCommand() *cobra.Command {
	var s settings
	c := &cobra.Command{
		Use:   "check [FILE]",
		Short: "Say whether a broker could be started with a configuration; exit 78 if not",
		Long: `Say whether a broker could be started with a configuration: what is wrong, what is missing, and what has no effect. The environment
(STREAMBUS_NUM_PARTITIONS) counts as it does for a broker. Certificates and other files are read; no port is opened and nothing is written.`,
		Example: "  streambus config check streambus.yaml\n  streambus config check server.properties --set num.partitions=3",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				if s.file != "" {
					return fmt.Errorf("%w: name one file, not %s and %s", errUsage, args[0], s.file)
				}
				s.file = args[0]
			}
			if s.file == "" && s.dataDir == "" && len(s.set) == 0 && !slices.ContainsFunc(os.Environ(), isSetting) {
				_, err := fmt.Fprintln(c.OutOrStdout(), "nothing was given to check: name a file, as in `streambus config check streambus.yaml`")
				return err
			}
			if err := check(&s, c.OutOrStdout(), c.ErrOrStderr()); err != nil {
				return failure{err}
			}
			return nil
		},
	}
	s.flags(c)
	return c
}

func isSetting(variable string) bool { return strings.HasPrefix(variable, "STREAMBUS_") }

// idle names the keys that were given and do nothing.
func idle(cfg *config.Config) []string {
	keys := make([]string, len(cfg.Idle))
	for i, x := range cfg.Idle {
		keys[i] = x.Key
	}
	return keys
}

// check says what a start would say.
func check(s *settings, out, notes io.Writer) error {
	cfg, err := s.load()
	if err != nil {
		return err
	}
	for _, i := range cfg.Idle {
		fmt.Fprintf(notes, "note: %s: %s has no effect here: %s\n", i.Source, i.Key, i.Why)
	}
	for _, w := range cfg.Warnings {
		fmt.Fprintln(notes, "warning:", w)
	}
	what := s.file
	if what == "" {
		what = "what --set and the environment say"
	}
	for _, l := range cfg.Listeners() {
		if lacks := cfg.Reachable(l); lacks != "" {
			fmt.Fprintf(notes, "note: listener %s on %s can be reached by other machines, and has %s. Such a broker is started with --insecure\n", l.Name, l.Bind.Addr(), lacks)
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
	if cfg.DataDir() == "" {
		_, err = fmt.Fprintf(out, "%s is good, but a start needs a data directory, too: set log.dirs, or give --data-dir\n", what)
		return err
	}
	_, err = fmt.Fprintf(out, "%s is good: a broker can be started with it\n", what)
	return err
}
