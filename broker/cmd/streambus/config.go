package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/change"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/internal/columns"
)

func configCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "config",
		Short: "Validate and explain broker configuration; get and set dynamic settings",
		Long: `check, dump and docs work offline, on the static configuration that a broker starts with. get, set and unset work on the
topic, group and broker settings of a running cluster.`,
		Example: `  streambus config check streambus.yaml
  streambus config get --topic orders --all
  streambus config set --topic orders retention.ms=3600000`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(checkCommand(), dumpCommand(), docsCommand(), getCommand(), setCommand(), unsetCommand())
	return c
}

// resourceFlags select the topic, group or broker whose settings a command reads or changes.
type resourceFlags struct {
	remote
	topic, group, broker string
	all                  bool
}

func (r *resourceFlags) flags(c *cobra.Command) {
	r.remote.flags(c)
	c.Flags().StringVar(&r.topic, "topic", "", "settings of the topic `NAME`")
	c.Flags().StringVar(&r.group, "group", "", "settings of the consumer or share group `NAME`, which need not exist yet")
	c.Flags().StringVar(&r.broker, "broker", "", "settings of the broker `ID`; default selects the cluster-wide defaults")
	c.Flags().BoolVar(&r.all, "all-brokers", false, "cluster-wide broker defaults; the same as --broker default")
}

func (r *resourceFlags) of() (of admin.Resource, err error) {
	if r.all && r.broker == "" {
		r.broker = "default"
	}
	if r.topic+r.group+r.broker == "" || r.topic+r.group+r.broker != cmp.Or(r.topic, r.group, r.broker) {
		return of, fmt.Errorf("%w: specify one of --topic NAME, --group NAME, --broker ID or --broker default", errUsage)
	}
	if r.broker == "default" {
		return admin.Resource{}, nil
	}
	return admin.Resource{Topic: r.topic, Group: r.group, Broker: r.broker}, nil
}

func getCommand() *cobra.Command {
	r := &resourceFlags{}
	var all bool
	c := &cobra.Command{
		Use: "get [KEY...]", Short: "Show settings of a topic, group or broker",
		Example: "  streambus config get --topic orders\n  streambus config get --topic orders --all\n  streambus config get --broker 1 log.retention.ms",
		Long:    "Show settings of a topic, group or broker: the named keys, or else those that are set explicitly, or with --all every one.\n" + connectionHelp,
	}
	c.RunE = listing(&r.remote, func(ctx context.Context, a *admin.Client, keys []string) ([]admin.Setting, error) {
		of, err := r.of()
		if err != nil {
			return nil, err
		}
		settings, err := effectiveSettings(ctx, a, of, all, keys)
		if !r.format.json { // show the bare name, so that the cell is one word
			for i := range settings {
				settings[i].Resource = cmp.Or(r.topic, r.group, r.broker)
			}
		}
		return settings, err
	})
	r.flags(c)
	c.Flags().BoolVar(&all, "all", false, "include settings at their default values")
	return c
}

func setCommand() *cobra.Command {
	r := &resourceFlags{}
	var dry bool
	c := &cobra.Command{
		Use: "set KEY=VALUE...", Short: "Change settings of a topic, group or broker", Args: cobra.MinimumNArgs(1),
		Long: "Change settings of a topic, group or broker. The change is atomic. A key that ends in .ms also takes a duration such as\n" +
			"7d or 1h 30m, and one that ends in .bytes a size such as 10GB or 1GiB.\n" + connectionHelp,
		Example: `  streambus config set --topic orders retention.ms=3600000 cleanup.policy=compact,delete
  streambus config set --group workers share.redelivery.backoff.ms=1000 share.delivery.count.limit=8
  streambus config set --all-brokers default.replication.factor=3 min.insync.replicas=2`,
	}
	c.RunE = reporting(&r.remote, func(ctx context.Context, a *admin.Client, args []string) (change.Report, error) {
		of, err := r.of()
		if err != nil {
			return change.Report{}, err
		}
		return alterSettings(ctx, a, of, args, nil, dry)
	})
	r.flags(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "validate the request without applying it")
	return c
}

func unsetCommand() *cobra.Command {
	r := &resourceFlags{}
	var dry bool
	c := &cobra.Command{
		Use: "unset KEY...", Short: "Reset settings of a topic, group or broker to their defaults", Args: cobra.MinimumNArgs(1),
		Long:    "Reset settings of a topic, group or broker to their defaults. The change is atomic.\n" + connectionHelp,
		Example: "  streambus config unset --topic orders retention.ms",
	}
	c.RunE = reporting(&r.remote, func(ctx context.Context, a *admin.Client, args []string) (change.Report, error) {
		of, err := r.of()
		if err != nil {
			return change.Report{}, err
		}
		return alterSettings(ctx, a, of, nil, args, dry)
	})
	r.flags(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "validate the request without applying it")
	return c
}

func dumpCommand() *cobra.Command {
	var s settings
	c := &cobra.Command{
		Use:     "dump",
		Short:   "Print every setting with its value and source, in the format of --config",
		Example: "  streambus config dump --set num.partitions=3",
		Args:    cobra.NoArgs,
		RunE: asFailure(func(c *cobra.Command) error {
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
		Short:   "Print the documentation of all or the named settings, in Markdown",
		Example: "  streambus config docs log.retention.ms\n  streambus config docs > settings.md",
		RunE: func(c *cobra.Command, names []string) error {
			if len(names) == 0 {
				return asFailure(func(c *cobra.Command) error { return config.Docs(c.OutOrStdout()) })(c, nil)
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
			return asFailure(func(c *cobra.Command) error {
				_, err := io.WriteString(c.OutOrStdout(), columns.Help(text.String(), columns.Of(c.OutOrStdout())))
				return err
			})(c, nil)
		},
	}
}
