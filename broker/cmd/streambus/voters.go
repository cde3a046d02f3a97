package main

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
)

func votersCommand(r *remote) *cobra.Command {
	// change is a subcommand whose arguments are broker IDs, and which prints the quorum afterwards.
	change := func(c *cobra.Command, do func(context.Context, *admin.Client, []int32) ([]admin.QuorumMember, error)) *cobra.Command {
		c.RunE = listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.QuorumMember, error) {
			ids := make([]int32, len(args))
			for i, arg := range args {
				var err error
				if ids[i], err = brokerID(arg); err != nil {
					return nil, err
				}
			}
			return do(ctx, a, ids)
		})
		return c
	}
	c := parent("voters", "List the voters of the metadata quorum, or move votes", `List the members of the metadata quorum. Three brokers are voters, one of which is the leader (the active controller); all
others are observers. LAG counts the metadata log entries that a member lacks.

The controller spreads the voters over racks and replaces one that stays down. Move a vote by hand before maintenance, for
example. The number of voters stays the same, and a change that gives one rack a majority is refused while three racks
exist. Each subcommand waits until the quorum shows the change, and prints the new quorum.`,
		change(&cobra.Command{
			Use: "add ID", Short: "Make a broker a voter, in place of the least needed one", Args: cobra.ExactArgs(1),
			Long:    "Make a broker a voter. The vote is taken from a voter that is down, or else from one in the rack with the most voters.",
			Example: "  streambus cluster voters add 5",
		}, func(ctx context.Context, a *admin.Client, ids []int32) ([]admin.QuorumMember, error) {
			return a.AddVoter(ctx, ids[0])
		}),
		change(&cobra.Command{
			Use: "remove ID", Short: "Hand a broker's vote to the best observer", Args: cobra.ExactArgs(1),
			Long:    "Make a voter an observer. Its vote goes to a live observer, preferably in a rack without a voter.",
			Example: "  streambus cluster voters remove 2",
		}, func(ctx context.Context, a *admin.Client, ids []int32) ([]admin.QuorumMember, error) {
			return a.RemoveVoter(ctx, ids[0])
		}),
		change(&cobra.Command{
			Use: "move FROM TO", Short: "Move a vote from one broker to another", Args: cobra.ExactArgs(2),
			Long: `Make broker TO a voter and broker FROM an observer. This is add TO, followed by remove FROM if FROM still votes. If
there are more observers, the controller may replace a third voter on the way; the table shows the result.`,
			Example: "  streambus cluster voters move 2 5",
		}, func(ctx context.Context, a *admin.Client, ids []int32) ([]admin.QuorumMember, error) {
			return a.MoveVoter(ctx, ids[0], ids[1])
		}),
	)
	c.Example = "  streambus cluster voters\n  streambus cluster voters move 2 5"
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.QuorumMember, error) {
		return a.Voters(ctx)
	})
	return c
}
