package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
)

func (m *mirrorFlags) switchCommand() *cobra.Command {
	var follow bool
	c := &cobra.Command{
		Use: "switch --from HOST:PORT", Short: "Exchange the roles of a primary and its standby", Args: cobra.NoArgs,
		Long: `Make the standby the primary, and the primary its standby. Give the command the mirror's own flags: --from names the
current primary, which must be a StreamBus cluster. Stop the consumers first. Producers may keep running: the primary refuses
their records with POLICY_VIOLATION from the fence on, and the standby gets every record that was acknowledged.

The command checks both clusters, fences the primary's topics, waits for their open transactions, cuts over, and reverses the
former primary. The schema registry moves too. If it fails before it has opened a topic, it lifts the fence, provided that
the standby confirms that nothing else opens the topics. After any other interruption, the same command finishes the switch.

Do not let a supervisor restart the command with --follow: it would undo a later switch.`,
		Example: `  streambus mirror switch --from primary-1:9092 --quotas --rehearse   # while the clients still run
  streambus mirror switch --from primary-1:9092 --quotas
  streambus mirror switch --from primary-1:9092 --quotas --follow     # then mirror in the new direction`,
		RunE: m.run(func(ctx context.Context, c *cobra.Command, standby, primary *admin.Client) error {
			if m.http != "" && !follow {
				return fmt.Errorf("%w: --http needs --follow", errUsage)
			}
			if err := m.takeOver(ctx, c, primary, standby.SwitchMirror); err != nil || m.o.Rehearse {
				return err
			}
			if follow {
				fmt.Fprintln(messages(c), "Move the clients to the new primary. Mirroring it until interrupted.")
				return m.follow(ctx, c, primary, standby)
			}
			fmt.Fprintln(messages(c), "Move the clients to the new primary. Start its mirror, or repeat this command with --follow.")
			return nil
		}),
	}
	c.Flags().BoolVar(&follow, "follow", false, "after the switch, mirror the new primary into the former one until interrupted")
	return c
}
