// Package override lets a test replace parts of a broker that no setting selects. The replacements travel in the
// context of broker.New, which keeps them out of the broker's exported API.
package override

import (
	"context"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// Parts are the replacements. A nil field replaces nothing.
type Parts struct {
	Bucket   bucket.Store   // replaces the configured one
	Capacity *meta.Capacity // replaces the limits of the process
}

type key struct{}

// With returns a context that carries the replacements.
func With(ctx context.Context, p Parts) context.Context { return context.WithValue(ctx, key{}, p) }

// From returns the replacements that a context carries, if any.
func From(ctx context.Context) Parts {
	p, _ := ctx.Value(key{}).(Parts)
	return p
}
