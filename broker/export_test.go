package broker

import (
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/tier/bucket"
)

// WithBucket returns the options with a store that replaces the configured one.
func (o Options) WithBucket(s bucket.Store) Options {
	o.bucket = s
	return o
}

// WithCapacity returns the options with other limits than those of the process.
func (o Options) WithCapacity(c meta.Capacity) Options {
	o.capacity = &c
	return o
}
