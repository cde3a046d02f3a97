package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
)

// firstScript is the template of a new script. %[1]s is its name.
const firstScript = `"""Describe this load test in one line; loadscript list shows it."""

rate = param("rate", "1k/s", help = "records per second")
duration = param("duration", "30s", help = "length of the run")

events = topic("loadscript-%[1]s", partitions = 3)

scenario(
    "%[1]s",
    produce(events, producers = 2, value = gen.bytes("1KiB")),
    consume(events, group = "loadscript-%[1]s", members = 2),
    rate = rate,
    duration = duration,
    thresholds = ["produce.latency.p99 < 250ms", "errors.rate < 0.1%%"],
)
`

// notInNames matches the characters that a topic name cannot contain.
var notInNames = regexp.MustCompile(`[^a-zA-Z0-9._-]+`)

func newNew(stdout io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: "new [NAME]", Short: "Create a starter script",
		Long: `Writes a ready-to-run starter script to NAME.star (default: script.star). The file must not exist yet.`,
		Example: `  loadscript new checkout
  loadscript run checkout.star --rate 5k/s`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			path := "script.star"
			if len(args) > 0 {
				path = strings.TrimSuffix(args[0], ".star") + ".star"
			}
			name := notInNames.ReplaceAllString(strings.TrimSuffix(filepath.Base(path), ".star"), "-")
			if strings.Trim(name, ".-") == "" {
				return usagef("invalid script name %q; for example `loadscript new checkout`", args[0])
			}
			f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
			switch {
			case errors.Is(err, fs.ErrExist):
				return usagef("%s already exists: choose another name", path)
			case err != nil:
				return usagef("%v", err)
			}
			if _, err = fmt.Fprintf(f, firstScript, name); err != nil {
				return errors.Join(fmt.Errorf("writing %s: %w", path, err), f.Close())
			}
			if err := f.Close(); err != nil {
				return fmt.Errorf("writing %s: %w", path, err)
			}
			// Use the name that the program was called by, such as bin/loadscript.
			_, err = fmt.Fprintf(stdout,
				"created %s\n  %[2]s run %[1]s  # against an embedded broker\n  %[2]s run %[1]s --brokers host:9092\n",
				path, os.Args[0])
			return err
		},
	}
}
