package script

import (
	"cmp"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// fallBack sets *field to value, unless value is zero or the call has the argument.
func fallBack[T comparable](c *call, param string, field *T, value T) {
	if !c.has(param) {
		*field = cmp.Or(value, *field)
	}
}

// producerDefaults completes a flow from Options.Defaults, and decides whether it is idempotent. A default never
// contradicts an argument.
func (c *call) producerDefaults(p *plan.Produce) {
	d := c.s.opts.Defaults
	// The order of a lifecycle must not depend on a properties file.
	needsAll := p.Step != nil || p.Transaction != nil || arg[bool](c, "idempotent")
	if !needsAll {
		fallBack(c, "acks", &p.Acks, d.Acks)
	}
	p.Idempotent = p.Acks == "all" && (needsAll || !d.NoIdempotence)
	if c.has("idempotent") {
		p.Idempotent = arg[bool](c, "idempotent")
	}
	fallBack(c, "compression", &p.Compression, d.Compression)
	fallBack(c, "linger", &p.Linger, d.Linger)
	p.NoLinger = p.Linger == 0 && (c.has("linger") || d.NoLinger)
	fallBack(c, "client_id", &p.ClientID, d.ProducerID)
	if !p.Pinned {
		p.Hash = cmp.Or(p.Hash, d.Hash)
	}
	p.BatchGiven = c.has("batch")
	if d.BatchBytes > 0 { // the Java client sends a larger record in a batch of its own
		fallBack(c, "batch", &p.BatchBytes, max(d.BatchBytes, p.SmallestBatch()))
		p.JavaBatch = !p.BatchGiven
	}
	p.InFlight, p.DeliveryTimeout = d.InFlight, d.DeliveryTimeout
}

// consumerDefaults completes a flow from Options.Defaults.
func (c *call) consumerDefaults(f *plan.Consume) {
	d := c.s.opts.Defaults
	fallBack(c, "client_id", &f.ClientID, d.ConsumerID)
	fallBack(c, "isolation", &f.Isolation, d.Isolation)
	fallBack(c, "fetch_wait", &f.Fetch.MaxWait, d.Fetch.MaxWait)
	if d.Fetch.MaxBytes > 0 {
		fallBack(c, "fetch_max", &f.Fetch.MaxBytes, max(d.Fetch.MaxBytes, f.Fetch.MinBytes, f.Fetch.PartitionBytes))
	}
	response := cmp.Or(f.Fetch.MaxBytes, plan.DefaultFetchBytes)
	fallBack(c, "fetch_min", &f.Fetch.MinBytes, min(d.Fetch.MinBytes, response))
	fallBack(c, "fetch_partition_max", &f.Fetch.PartitionBytes, min(d.Fetch.PartitionBytes, response))
	f.Fetch.Rack = d.Fetch.Rack
}
