package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/internal/columns"
)

func configCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "config",
		Short: "Check, show and explain the configuration; read and change settings of a running cluster",
		Long: `check, dump and docs are about the configuration that a broker of this program is started with; they ask no broker. get, set and unset
are about the settings that the topics and brokers of a running cluster have.`,
		Example: `  streambus config check streambus.yaml
  streambus config get --topic orders --all
  streambus config set --topic orders retention.ms=3600000`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(checkCommand(), dumpCommand(), docsCommand(), getCommand(), setCommand(), unsetCommand())
	return c
}

// resource are the flags that say what has the settings.
type resource struct {
	remote
	topic, broker string
	all           bool
}

func (r *resource) flags(c *cobra.Command) {
	r.remote.flags(c)
	c.Flags().StringVar(&r.topic, "topic", "", "settings of the topic `NAME`")
	c.Flags().StringVar(&r.broker, "broker", "", "settings of the broker `ID`, or of all brokers: default")
	c.Flags().BoolVar(&r.all, "all-brokers", false, "settings of all brokers: the same as --broker default")
}

func (r *resource) of() (of admin.Resource, err error) {
	if r.all && r.broker == "" {
		r.broker = "default"
	}
	if (r.topic == "") == (r.broker == "") {
		return of, fmt.Errorf("%w: say whose settings, with --topic NAME, --broker ID or --broker default", errUsage)
	}
	if r.broker == "default" {
		return admin.Resource{}, nil
	}
	return admin.Resource{Topic: r.topic, Broker: r.broker}, nil
}

func getCommand() *cobra.Command {
	r := &resource{}
	var all bool
	c := &cobra.Command{
		Use: "get [KEY...]", Short: "Show settings of a topic or broker", Example: "  streambus config get --topic orders\n  streambus config get --topic orders --all\n  streambus config get --broker 1 log.retention.ms",
		Long: "Show settings of a topic or broker: the keys named, or those that somebody has set, or with --all every one.\n" + connection,
	}
	c.RunE = listing(&r.remote, func(ctx context.Context, a *admin.Client, keys []string) ([]admin.Setting, error) {
		of, err := r.of()
		if err != nil {
			return nil, err
		}
		settings, err := a.Settings(ctx, of, all, keys...)
		if !r.format.json { // the name as --topic and --broker take it: a table has one word for each cell
			for i := range settings {
				settings[i].Resource = cmp.Or(r.topic, r.broker)
			}
		}
		return settings, err
	})
	r.flags(c)
	c.Flags().BoolVar(&all, "all", false, "those at their defaults too")
	return c
}

func setCommand() *cobra.Command {
	r := &resource{}
	var dry bool
	c := &cobra.Command{
		Use: "set KEY=VALUE...", Short: "Change settings of a topic or broker", Args: cobra.MinimumNArgs(1),
		Long: "Change settings of a topic or broker. Either all the given ones are changed or none.\n" + connection,
		Example: `  streambus config set --topic orders retention.ms=3600000 cleanup.policy=compact,delete
  streambus config set --all-brokers default.replication.factor=3 min.insync.replicas=2`,
	}
	c.RunE = listing(&r.remote, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Done, error) {
		of, err := r.of()
		if err != nil {
			return nil, err
		}
		return change(ctx, c, a, of, args, nil, dry)
	})
	r.flags(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "only ask whether it could be done")
	return c
}

func unsetCommand() *cobra.Command {
	r := &resource{}
	var dry bool
	c := &cobra.Command{
		Use: "unset KEY...", Short: "Let settings of a topic or broker go back to their defaults", Args: cobra.MinimumNArgs(1),
		Long:    "Let settings of a topic or broker go back to their defaults. Either all the named ones do or none.\n" + connection,
		Example: "  streambus config unset --topic orders retention.ms",
	}
	c.RunE = listing(&r.remote, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Done, error) {
		of, err := r.of()
		if err != nil {
			return nil, err
		}
		return change(ctx, c, a, of, nil, args, dry)
	})
	r.flags(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "only ask whether it could be done")
	return c
}

func dumpCommand() *cobra.Command {
	var s settings
	c := &cobra.Command{
		Use:     "dump",
		Short:   "Print every setting, its value and where it comes from, as a file for --config",
		Example: "  streambus config dump --set num.partitions=3",
		Args:    cobra.NoArgs,
		RunE: doing(func(c *cobra.Command) error {
			cfg, err := s.load()
			if err != nil {
				return err
			}
			return cfg.Dump(c.OutOrStdout())
		}),
	}
	s.flags(c)
	return c
}

func docsCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "docs [SETTING...]",
		Short:   "Explain every setting, or some, in Markdown",
		Example: "  streambus config docs log.retention.ms\n  streambus config docs > settings.md",
		RunE: func(c *cobra.Command, names []string) error {
			if len(names) == 0 {
				return doing(func(c *cobra.Command) error { return config.Docs(c.OutOrStdout()) })(c, nil)
			}
			var text strings.Builder
			for i, n := range names {
				if i > 0 {
					text.WriteByte('\n')
				}
				if err := config.DocsOf(&text, n); err != nil {
					return fmt.Errorf("%w: %w", errUsage, err)
				}
			}
			return doing(func(c *cobra.Command) error {
				_, err := io.WriteString(c.OutOrStdout(), columns.Help(text.String(), columns.Of(c.OutOrStdout())))
				return err
			})(c, nil)
		},
	}
}
