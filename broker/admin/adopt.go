package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// AdoptSchemas makes the cluster's built-in schema registry the only writer of an existing topic _schemas. Any other
// registry that uses the topic can then no longer write. The broker checks that the topic is compacted and has one
// partition. Adopting it again changes nothing.
func (c *Client) AdoptSchemas(ctx context.Context) error {
	topic := Resource{Topic: "_schemas"}
	mirrored, err := c.Settings(ctx, topic, false, "mirror.enable")
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return errors.New("there is no topic _schemas, and so nothing to adopt: the registry creates it with the first schema")
	case err != nil:
		return err
	case mirrored[0].Value == "true":
		return errors.New("_schemas still mirrors another cluster: make the old registry read-only, " +
			"and run `streambus mirror cutover --from HOST:PORT --topic _schemas` first")
	}
	if _, err := c.AlterSettings(ctx, topic, map[string]string{"schema.registry.managed": "true"}, nil, false); err != nil {
		return fmt.Errorf("cannot adopt _schemas: %w", err)
	}
	return nil
}
