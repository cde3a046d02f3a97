package broker

import "github.com/streambus/streambus/broker/internal/bucket"

// WithBucket returns the options with a store that replaces the configured one.
func (o Options) WithBucket(s bucket.Store) Options {
	o.bucket = s
	return o
}
