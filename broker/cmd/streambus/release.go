package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
)

func releaseCommand(r *remote) *cobra.Command {
	var brokers []string
	var all bool
	c := &cobra.Command{
		Use: "release [TOPIC...]", Short: "Let the autopilot balance pinned topics, and fill emptied brokers",
		Long: `Let the autopilot balance pinned topics, and fill emptied brokers. It starts after autopilot.delay.ms, if the cluster needs it.

A client pins a topic by naming the brokers of a partition: at its creation, with ` + "`streambus cluster reassign`" + `, or with a Kafka
tool. A broker counts as emptied if such a reassignment leaves it less than two thirds of the mean number of replicas.
` + "`streambus cluster`" + ` lists both. Releasing a topic also deletes its setting autopilot.balance.`,
		Example: "  streambus cluster release orders\n  streambus cluster release --broker 4\n  streambus cluster release --all",
	}
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, topics []string) ([]admin.Result, error) {
		ids, err := brokerIDs(brokers)
		if err != nil {
			return nil, err
		}
		if named := len(topics)+len(ids) > 0; named == all {
			return nil, fmt.Errorf("%w: either name topics and brokers (--broker ID), or specify --all; `streambus cluster` lists "+
				"the pinned topics and the emptied brokers", errUsage)
		}
		if !all {
			return a.Release(ctx, admin.Placements{Pinned: topics, Emptied: ids})
		}
		o, err := a.Overview(ctx)
		if err != nil {
			return nil, err
		}
		return a.Release(ctx, o.Placements)
	})
	c.Flags().StringSliceVar(&brokers, "broker", nil, "`ID,...` of the emptied brokers to release")
	c.Flags().BoolVar(&all, "all", false, "release all pinned topics and emptied brokers")
	return c
}
