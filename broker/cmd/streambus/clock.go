package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
)

func confirmTimeCommand(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "confirm-time", Short: "Let retention count downtime and clock jumps at once", Args: cobra.NoArgs,
		Long: `Tell the brokers that the time on this machine is right. A broker cannot tell downtime from a clock that has jumped ahead,
so retention waits for up to a day before it counts either. This command ends that wait: the next retention check deletes
what has expired by now.

Check the date on this machine first. If it is ahead, and a broker's clock is too, that broker deletes records early.`,
		Example: "  date\n  streambus cluster confirm-time",
		RunE: listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.Result, error) {
			return a.ConfirmTime(ctx, time.Now())
		}),
	}
}
