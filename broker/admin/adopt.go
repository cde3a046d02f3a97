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
	if err := c.checkAdoptable(ctx); err != nil {
		return err
	}
	return c.setSchemasManaged(ctx, false)
}

// AdoptSchemasFrom is AdoptSchemas for a topic that the registry from has written. Some of a registry's state is not in its
// topic, such as a default level from its configuration file, so it then imports what differs. It adopts nothing if that
// would fail, and succeeds only if the two registries end up equal.
func (c *Client) AdoptSchemasFrom(ctx context.Context, from *Registry, o ImportOptions) (Imported, error) {
	err := c.checkAdoptable(ctx)
	if err == nil {
		err = c.setSchemasManaged(ctx, true)
	}
	if err != nil {
		return Imported{}, err
	}
	own, err := c.Registry(ctx)
	if err != nil {
		return Imported{}, err
	}
	defer own.Close()
	o.adopting = true
	return own.importAfter(ctx, from, o, func() error { return c.setSchemasManaged(ctx, false) })
}

var schemasTopic = Resource{Topic: "_schemas"}

func (c *Client) checkAdoptable(ctx context.Context) error {
	mirrored, err := c.Settings(ctx, schemasTopic, false, "mirror.enable")
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return errors.New("there is no topic _schemas, and so nothing to adopt: the registry creates it with the first schema")
	case err != nil:
		return err
	case mirrored[0].Value == "true":
		return errors.New("_schemas still mirrors another cluster: make the old registry read-only, " +
			"and run `streambus mirror cutover --from HOST:PORT --topic _schemas` first")
	}
	return nil
}

// setSchemasManaged sets a topic default, which topic managers and MirrorMaker leave alone, or else an override.
func (c *Client) setSchemasManaged(ctx context.Context, dryRun bool) error {
	const managed = "schema.registry.managed"
	_, err := c.AlterSettings(ctx, schemasTopic, map[string]string{"default." + managed: "true"}, []string{managed}, dryRun)
	if errors.Is(err, kerr.InvalidConfig) { // perhaps the release has no topic defaults
		_, err = c.AlterSettings(ctx, schemasTopic, map[string]string{managed: "true"}, nil, dryRun)
	}
	if err != nil {
		return fmt.Errorf("cannot adopt _schemas: %w", err)
	}
	return nil
}
