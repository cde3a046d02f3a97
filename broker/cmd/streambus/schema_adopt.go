package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
)

func schemaAdopt(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "adopt", Short: "Let the built-in registry take over an existing _schemas topic", Args: cobra.NoArgs,
		Long: `Make the built-in registry the only writer of the topic _schemas. Until then it only reads a topic that another registry or
a mirror has created. Schemas keep their IDs.

Stop the other registry or make it read-only first: the brokers refuse its writes from now on. A mirrored topic must be cut over.
The topic must be compacted and have one partition. Adopting requires AlterConfigs on it, and is undone with
` + "`streambus config set --topic _schemas schema.registry.managed=false`.",
		Example: `  streambus mirror cutover --from kafka-1:9092 --topic _schemas
  streambus schema adopt`,
		RunE: r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, _ []string) error {
			if c.Flags().Changed("schema-registry") {
				return fmt.Errorf("%w: adopt applies to the cluster at --bootstrap-server, not to --schema-registry", errUsage)
			}
			if err := a.AdoptSchemas(ctx); err != nil {
				return err
			}
			return printRows(c, r.format, []admin.Result{{Kind: "topic", Name: "_schemas", Done: "adopted"}})
		}),
	}
}
