package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/internal/text"
)

func clusterCommand() *cobra.Command {
	r := &remote{}
	show := func(use, short string, run func(*cobra.Command, []string) error) *cobra.Command {
		return &cobra.Command{Use: use, Short: short, Args: cobra.NoArgs, Example: "  streambus cluster " + use, RunE: run}
	}
	c := parent("cluster", "Show how a cluster does; move partitions; take brokers out of it; quotas of clients", `Show how a cluster does: its brokers, where they are, who controls and who votes, how many partitions each leads and has, and in words what
should not stay as it is.

The controller decides who leads which partition; any broker passes on to it what is for it. Three brokers vote on who controls and on
what has changed, or one if there are fewer than three: more than half of them must be here. A partition can be written with acks=all while as
many of its copies are in sync as min.insync.replicas asks for.

A broker joins when it is started with the cluster's controller.quorum.bootstrap.servers. New topics come to it by themselves; balance
gives it its share of those that there are. To take a broker out for good: drain it, stop it, unregister it.
`+connection,
		show("info", "List the brokers", listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.Broker, error) { return a.Brokers(ctx) })),
		featuresCommand(r, show),
		show("log-dirs", "List the data directories", listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.LogDir, error) { return a.LogDirs(ctx) })),
		show("api-versions", "List the Kafka API keys and versions that each broker serves", listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.API, error) { return a.APIs(ctx) })),
		balanceCommand(r), reassignCommand(r), drainCommand(r), unregisterCommand(r), electCommand(r), votersCommand(r), quotasCommand(r),
	)
	c.RunE = r.on(func(ctx context.Context, c *cobra.Command, a *admin.Client, _ []string) error {
		o, err := a.Overview(ctx)
		if err != nil {
			return err
		}
		return overview(c, r.format, o)
	})
	c.Example = `  streambus cluster
  streambus cluster --format json | jq -e '.remarks == []'
  streambus cluster drain 3
  streambus cluster info --brokers kafka-1:9092
  streambus cluster quotas set --client-id backfill producer_byte_rate=10MB`
	r.flags(c)
	return c
}

// overview prints how a cluster does: for people a table between sentences.
func overview(c *cobra.Command, f format, o admin.Overview) error {
	if f.json {
		return printJSON(c.OutOrStdout(), o)
	}
	out := c.OutOrStdout()
	fmt.Fprintf(out, "Cluster %s: %s, %s with %s.\n\n", o.Cluster, text.Plural(len(o.Brokers), "broker"), text.Plural(o.Topics, "topic"), text.Plural(o.Partitions, "partition"))
	if err := rows(c, f, o.Brokers); err != nil {
		return err
	}
	fmt.Fprintln(out)
	for _, remark := range o.Remarks {
		fmt.Fprintln(out, remark)
	}
	if len(o.Remarks) == 0 {
		fmt.Fprintln(out, "All copies are in sync.")
	}
	if o.Moving > 0 {
		fmt.Fprintf(out, "%s on the way to other brokers.\n", text.Plural(o.Moving, "partition"))
	}
	return nil
}

func unregisterCommand(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "unregister ID", Aliases: []string{"forget"}, Short: "Remove a decommissioned broker from the cluster", Args: cobra.ExactArgs(1),
		Long: `Remove a decommissioned broker from the cluster. It must be stopped and hold no replicas: ` + "`streambus cluster drain ID`" + `
reassigns them, whether the broker is running or not. If it is a quorum voter, another broker takes its vote.

The former name of this command, forget, still works.`,
		Example: "  streambus cluster unregister 3",
		RunE: listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Done, error) {
			id, err := brokerID(args[0])
			if err != nil {
				return nil, err
			}
			return a.Unregister(ctx, id)
		}),
	}
}

func electCommand(r *remote) *cobra.Command {
	var unclean bool
	c := &cobra.Command{
		Use: "elect [TOPIC...]", Short: "Have partitions led by the brokers that should lead them",
		Long: `Have partitions led by the brokers that should lead them: the first of their replicas. The cluster does so by itself after a while.

With --unclean, partitions of the named topics that have no leader are led by any broker that has a copy. What that copy lacks is lost. It is
for partitions whose other copies are gone for good.`,
		Example: "  streambus cluster elect\n  streambus cluster elect --unclean orders --yes",
	}
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Done, error) {
		if unclean && len(args) == 0 {
			return nil, fmt.Errorf("%w: name the topics that may lose records", errUsage)
		}
		if unclean {
			if err := r.confirm(c, "lose the records of %s that no copy has", strings.Join(args, ", ")); err != nil {
				return nil, err
			}
		}
		return a.Elect(ctx, unclean, args...)
	})
	c.Flags().BoolVar(&unclean, "unclean", false, "go on with copies that lack records, if no other is left")
	r.askYes(c)
	return c
}

func brokerID(arg string) (int32, error) {
	n, err := strconv.ParseInt(arg, 10, 32)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("%w: a broker is named by its id, a number; `streambus cluster` lists them", errUsage)
	}
	return int32(n), nil
}
