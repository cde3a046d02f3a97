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
    produce(events, producers = 2, value = gen.bytes("1KiB"), linger = "5ms"),
    consume(events, group = "loadscript-%[1]s", members = 2),
    rate = rate,
    duration = duration,
    thresholds = ["produce.latency.p99 < 250ms", "errors.rate < 0.1%%"],
)
`

// applicationScript is the template of a test of the user's own application.
const applicationScript = `"""Checks that the application keeps up, and answers each order once and correctly."""

rate = param("rate", "100/s", help = "records per second")
duration = param("duration", "1m", help = "length of the run")
timeout = param("timeout", "10s", help = "time after which an output is missing")

scenario(
    "%[1]s",
    # The topic that your application reads.
    produce("orders", key = gen.uuid(), value = {"id": gen.uuid(), "amount": gen.int(1, 500)}, linger = "5ms"),
    # Its consumer group, which loadscript never joins.
    watch("%[1]s"),
    # The topic that it writes. Without one, remove this and reply.latency.
    replies(
        "invoices",
        match = "value.id",
        reply_match = "value.order",
        expect = ["value.status == 'OK'", "value.total == request.value.amount"],
        timeout = timeout,
    ),
    rate = rate,
    duration = duration,
    thresholds = ["consume.lag_time.max < 40s", "reply.latency.p99 < 5s"],
)
`

// templates holds each starter script, and the hint on running it, in which %[1]s is its path and %[2]s the program.
var templates = map[string]struct{ script, hint string }{
	"cluster": {firstScript, "  %[2]s run %[1]s  # against an embedded broker\n  %[2]s run %[1]s --brokers host:9092\n"},
	"application": {applicationScript,
		"set its topics, group and records, start your application, and then:\n  %[2]s run %[1]s --brokers host:9092\n"},
}

// notInNames matches the characters that a topic name cannot contain.
var notInNames = regexp.MustCompile(`[^a-zA-Z0-9._-]+`)

func newNew(stdout io.Writer) *cobra.Command {
	var kind string
	cmd := &cobra.Command{
		Use: "new [NAME]", Short: "Create a starter script",
		Long: `Writes a starter script to NAME.star (default: script.star). The file must not exist yet.`,
		Example: `  loadscript new checkout
  loadscript run checkout.star --rate 5k/s
  loadscript new billing --template application`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			template, ok := templates[kind]
			if !ok {
				return usagef("--template %s: must be cluster or application", kind)
			}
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
			if _, err = fmt.Fprintf(f, template.script, name); err != nil {
				return errors.Join(fmt.Errorf("writing %s: %w", path, err), f.Close())
			}
			if err := f.Close(); err != nil {
				return fmt.Errorf("writing %s: %w", path, err)
			}
			// Use the name that the program was called by, such as bin/loadscript.
			_, err = fmt.Fprintf(stdout, "created %[1]s\n"+template.hint, path, os.Args[0])
			return err
		},
	}
	cmd.Flags().StringVar(&kind, "template", "cluster", "`kind` of test: cluster, or application for your own consumer and its output")
	return cmd
}
