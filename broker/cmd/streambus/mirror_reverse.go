package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
)

func (m *mirrorFlags) reverseCommand() *cobra.Command {
	var o admin.ReverseOptions
	c := &cobra.Command{
		Use: "reverse --from HOST:PORT", Short: "Prepare a former primary to mirror the cluster that took over", Args: cobra.NoArgs,
		Long: `Run this against the former primary, with --from naming the StreamBus cluster that took over. Afterwards ` + "`streambus mirror`" + `
replicates in that direction, and a cutover switches back.

First the topics refuse producers. The command then stops if groups have members here, and waits for open transactions to end.
It keeps a topic that the new primary's continues. It replaces any other with an empty mirror topic of the same replication factor
and settings, or deletes it if the new primary has none. That includes topics that were created or re-created too late to be
mirrored. It leaves those that no mirror had selected, and exits with 1 if it cannot tell; --topic NAME includes one. Committed
offsets follow the new primary's. Before it deletes a topic, it saves every record that the new primary lacks in DIR/TOPIC:

  unmirrored-ID.txt   committed here, and never seen by the new primary's consumers
  aborted-ID.txt      of aborted transactions
  history-ID.txt      mirrored, and since removed there by retention or compaction

Without --save it deletes nothing. It may stop at any time, and resumes. To send the unmirrored records to the new primary:

  streambus topic produce TOPIC < FILE \
    --layout '` + admin.SavedLayout + `'`,
		Example: `  streambus mirror reverse --from standby-1:9092 --dry-run      # count the records and bytes
  streambus mirror reverse --from standby-1:9092 --save ./saved`,
		RunE: m.run(func(ctx context.Context, c *cobra.Command, target, source *admin.Client) error {
			m.o.Show = func(_ []admin.MirrorRow, notes []string) {
				for _, text := range notes {
					fmt.Fprintln(messages(c), "note:", text)
				}
			}
			rows, err := target.ReverseMirror(ctx, source, m.o, o)
			return printResult(c, &m.remote, rows, err)
		}),
	}
	c.Flags().StringVar(&o.Save, "save", "", "`DIR` for the records that the new primary lacks; allows deleting the topics that have diverged")
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "compare and count, and change nothing")
	return c
}
