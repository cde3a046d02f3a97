package main

import (
	"context"
	"fmt"
	"reflect"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
)

func schemaAdopt(r *remote) *cobra.Command {
	var m migration
	c := &cobra.Command{
		Use: "adopt", Short: "Let the built-in registry take over an existing _schemas topic", Args: cobra.NoArgs,
		Long: `Make the built-in registry the only writer of the topic _schemas. Until then it only reads a topic that another registry or
a mirror has created. Schemas keep their IDs.

With --from, the command first compares the topic with the other registry, and adopts nothing if they conflict. It then copies
what the topic lacks, such as a default level from that registry's configuration file, as "schema import" does. It exits with code
0 only if the versions, deletions, settings and highest IDs of the two are equal.

Stop the other registry's writes first: the brokers refuse its writes from now on. A mirrored topic must be cut over.
The topic must be compacted and have one partition. Adopting requires AlterConfigs on it, and is undone with
` + "`streambus config set --topic _schemas schema.registry.managed=false`.",
		Example: `  streambus mirror cutover --from kafka-1:9092 --topic _schemas
  streambus schema adopt --from http://old-registry:8081 --dry-run
  streambus schema adopt --from http://old-registry:8081`,
		RunE: r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, _ []string) error {
			if c.Flags().Changed("schema-registry") {
				return fmt.Errorf("%w: adopt applies to the cluster at --bootstrap-server, not to --schema-registry", errUsage)
			}
			if m.address != "" {
				return m.run(ctx, c, r, a.AdoptSchemasFrom)
			}
			if m.o.DryRun || m.o.Prune || m.o.Merge || !reflect.ValueOf(m.from).IsZero() {
				return fmt.Errorf("%w: --dry-run, --prune, --merge and the --from-… flags need --from", errUsage)
			}
			if err := a.AdoptSchemas(ctx); err != nil {
				return err
			}
			fmt.Fprintln(messages(c), "not verified: to compare with the other registry, repeat the command with --from URL")
			return printRows(c, r.format, []admin.Result{{Kind: "topic", Name: "_schemas", Done: "adopted"}})
		}),
	}
	m.flags(c, r)
	return c
}
