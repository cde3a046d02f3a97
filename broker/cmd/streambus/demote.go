package main

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
)

func demoteCommand(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "demote ID...", Short: "Keep slow brokers from leading and from delaying commits", Args: cobra.MinimumNArgs(1),
		Long: `Keep slow brokers from leading and from delaying commits, until ` + "`streambus cluster promote ID...`" + `. A demoted broker
transfers its leadership, and leaves each ISR that keeps min.insync.replicas and at least two replicas without it, unless
the others are all in one other rack. An acknowledgement then means one copy less. The broker keeps replicating, and
rejoins an ISR as soon as that needs it. After autopilot.delay.ms, the autopilot replaces its replicas where it can.

The controller demotes a broker with a slow disk by itself, unless autopilot.mode is off. Use this command for other
causes, such as a slow network.`,
		Example: "  streambus cluster demote 3",
		RunE: onBrokers(r, func(ctx context.Context, a *admin.Client, ids []int32) ([]admin.Result, error) {
			return a.Demote(ctx, ids...)
		}),
	}
}

func promoteCommand(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "promote ID...", Short: "End the demotion of brokers", Args: cobra.MinimumNArgs(1),
		Long: `End the demotion of brokers, manual or automatic. They rejoin the ISRs, and then get their leadership back. If a disk
is still slow, the controller demotes its broker again, unless autopilot.mode is off.`,
		Example: "  streambus cluster promote 3",
		RunE: onBrokers(r, func(ctx context.Context, a *admin.Client, ids []int32) ([]admin.Result, error) {
			return a.Promote(ctx, ids...)
		}),
	}
}
