package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/text"
)

func clusterCommand() *cobra.Command {
	r := &remote{}
	show := func(use, short string, run func(*cobra.Command, []string) error) *cobra.Command {
		return &cobra.Command{Use: use, Short: short, Args: cobra.NoArgs, Example: "  streambus cluster " + use, RunE: run}
	}
	c := parent("cluster", "Show cluster health; reassign partitions; manage brokers, voters and quotas", `Show cluster health: the brokers with their racks and roles, the leaders and replicas on each, the percentage of
each disk that is in use, and warnings.

The active controller elects partition leaders; any broker forwards admin requests to it. Three brokers are voters in the
Raft metadata quorum (one, if the cluster has fewer than three), and a majority of them must be up. A partition accepts
writes with acks=all while its ISR has at least min.insync.replicas members.

A broker joins when it starts with the cluster's controller.quorum.bootstrap.servers. It gets replicas of new topics
automatically, and its share of existing ones with balance. Before you restart one, ask can-stop. To decommission one:
drain it, stop it, unregister it.
`+connectionHelp,
		show("info", "List the brokers",
			listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.Broker, error) { return a.Brokers(ctx) })),
		featuresCommand(r, show),
		show("log-dirs", "List the data directories",
			listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.LogDir, error) { return a.LogDirs(ctx) })),
		show("api-versions", "List the Kafka API keys and versions that each broker serves",
			listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.API, error) { return a.APIs(ctx) })),
		balanceCommand(r), reassignCommand(r), releaseCommand(r), drainCommand(r), cordonCommand(r), uncordonCommand(r),
		canStopCommand(r), demoteCommand(r), promoteCommand(r), confirmTimeCommand(r), setAsideCommand(r),
		unregisterCommand(r), electCommand(r), verifyReplicasCommand(r), votersCommand(r), quotasCommand(r),
	)
	c.RunE = r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, _ []string) error {
		o, err := a.Overview(ctx)
		if err != nil {
			return err
		}
		if r.format.json {
			return printJSON(c.OutOrStdout(), o)
		}
		_, err = io.WriteString(c.OutOrStdout(), renderOverview(o, columns.Of(c.OutOrStdout())))
		return err
	})
	c.Example = `  streambus cluster
  streambus cluster --format json | jq -e '.remarks == []'
  streambus cluster drain 3
  streambus cluster info --brokers kafka-1:9092
  streambus cluster quotas set --client-id backfill producer_byte_rate=10MB`
	r.flags(c)
	return c
}

// renderOverview returns the cluster's summary, its warnings and the table of brokers.
func renderOverview(o admin.Overview, width int) string {
	lines := []string{fmt.Sprintf("Cluster %s: %s, %s with %s.", o.Cluster, text.Plural(len(o.Brokers), "broker"),
		text.Plural(o.Topics, "topic"), text.Plural(o.Partitions, "partition"))}
	lines = append(lines, o.Remarks...)
	if len(o.Remarks) == 0 {
		lines = append(lines, "All replicas are in sync.")
	}
	if o.Moving > 0 {
		lines = append(lines, text.Plural(o.Moving, "partition")+" being reassigned.")
	}
	if notice := o.Autopilot.Notice(); notice != "" {
		lines = append(lines, notice)
	}
	var out strings.Builder
	for _, line := range slices.Concat(lines, o.Notices, o.Placements.Notices()) {
		out.WriteString(columns.Hang(line, 2, width) + "\n")
	}
	return out.String() + "\n" + renderRows(o.Brokers, width)
}

func electCommand(r *remote) *cobra.Command {
	var unclean bool
	c := &cobra.Command{
		Use: "elect [TOPIC...]", Short: "Run a preferred or unclean leader election",
		Long: `Run a preferred leader election: move each partition's leadership to its first replica. The controller also does this
periodically.

With --unclean, elect an out-of-sync replica for each leaderless partition of the named topics. Records that this replica
lacks are lost. Use it only when the in-sync replicas are permanently lost.`,
		Example: "  streambus cluster elect\n  streambus cluster elect --unclean orders --yes",
	}
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Result, error) {
		if unclean && len(args) == 0 {
			return nil, fmt.Errorf("%w: --unclean can lose records, so it needs explicit topic names", errUsage)
		}
		if unclean {
			if err := r.confirm(c, "lose the records of %s that the surviving replicas lack", strings.Join(args, ", ")); err != nil {
				return nil, err
			}
		}
		return a.ElectLeaders(ctx, unclean, args...)
	})
	c.Flags().BoolVar(&unclean, "unclean", false, "elect an out-of-sync replica if no in-sync replica is left; can lose records")
	r.yesFlag(c)
	return c
}

func brokerID(arg string) (int32, error) {
	n, err := strconv.ParseInt(arg, 10, 32)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("%w: a broker ID must be a non-negative number; `streambus cluster` lists the brokers", errUsage)
	}
	return int32(n), nil
}

// brokerIDs parses broker IDs.
func brokerIDs(args []string) (ids []int32, err error) {
	for _, arg := range args {
		id, err := brokerID(strings.TrimSpace(arg))
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// liveBrokers returns the IDs of the brokers that are not fenced.
func liveBrokers(all []admin.Node) (ids []int32) {
	for _, n := range all {
		if n.State == "here" {
			ids = append(ids, n.ID)
		}
	}
	return ids
}
