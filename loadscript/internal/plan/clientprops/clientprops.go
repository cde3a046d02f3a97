// Package clientprops turns the producer and consumer settings of a client properties file into defaults for a plan's
// flows. Once the plan is built, it records for each property whether the flows use it.
package clientprops

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/wire/client"
)

const inFlight = "max.in.flight.requests.per.connection"

// idempotentInFlight is the number of requests in flight of an idempotent producer, which franz-go does not let callers set.
const idempotentInFlight = 5

// Defaults returns d with the file's values in place of its own. A value beyond loadscript's limits becomes the nearest one.
func Defaults(p *client.Properties, d plan.Defaults) plan.Defaults {
	id := p.Take("client.id")
	d.ProducerID, d.ConsumerID = cmp.Or(id, d.ProducerID), cmp.Or(id, d.ConsumerID)

	d.Acks = cmp.Or(p.Take("acks"), d.Acks)
	d.Compression = cmp.Or(p.Take("compression.type"), d.Compression)
	if v := p.Take("enable.idempotence"); v != "" {
		d.NoIdempotence = v == "false"
	}
	d.Hash = cmp.Or(hash(p), d.Hash)
	Milliseconds(p, "linger.ms", &d.Linger, 0, time.Minute)
	d.NoLinger = d.Linger == 0 && (d.NoLinger || p.Has("linger.ms"))
	Milliseconds(p, "delivery.timeout.ms", &d.DeliveryTimeout, max(time.Second, d.Linger), math.MaxInt64)
	number(p, "batch.size", &d.BatchBytes, 1, plan.MaxValueBytes)
	number(p, inFlight, &d.InFlight, 1, plan.MaxInFlightRequests)

	d.Isolation = cmp.Or(p.Take("isolation.level"), d.Isolation)
	d.Fetch.Rack = cmp.Or(p.Take("client.rack"), d.Fetch.Rack)
	Milliseconds(p, "fetch.max.wait.ms", &d.Fetch.MaxWait, plan.MinFetchWait, plan.MaxFetchWait)
	number(p, "fetch.max.bytes", &d.Fetch.MaxBytes, 1, plan.MaxFetchBytes)
	response := cmp.Or(d.Fetch.MaxBytes, plan.DefaultFetchBytes)
	number(p, "fetch.min.bytes", &d.Fetch.MinBytes, 0, response)
	number(p, "max.partition.fetch.bytes", &d.Fetch.PartitionBytes, 1, response)
	return d
}

// hash returns the hash that librdkafka's property names, or "".
func hash(p *client.Properties) plan.Hash {
	name := strings.ToLower(p.Take("partitioner"))
	if !slices.Contains(plan.HashChoices, name) {
		p.Ignore("loadscript hashes keys with one of "+strings.Join(plan.HashChoices, ", "), "partitioner")
		return ""
	}
	return plan.Hash(name)
}

// number sets *to to a property's value within the limits, if the file has it.
func number(p *client.Properties, name string, to *int, lo, hi int) {
	if !p.Has(name) {
		return
	}
	v := p.TakeInt(name)
	if name == "delivery.timeout.ms" && v == 0 { // librdkafka's value for no timeout
		v = math.MaxInt32
	}
	if *to = min(max(v, lo), hi); *to != v {
		p.Qualify(name, fmt.Sprintf("as %d, the nearest value that loadscript supports here", *to))
	}
}

// Milliseconds sets *to to a property's value within the limits, if the file has it.
func Milliseconds(p *client.Properties, name string, to *time.Duration, lo, hi time.Duration) {
	if p.Has(name) {
		var ms int
		number(p, name, &ms, int(lo.Milliseconds()), int(hi.Milliseconds()))
		*to = time.Duration(ms) * time.Millisecond
	}
}

// Reconcile corrects the outcome of each property that Defaults has applied, by the flows that have its value. d is what
// Defaults returned.
func Reconcile(p *client.Properties, d plan.Defaults, built *plan.Plan) {
	var producers []plan.Produce
	var consumers []plan.Consume
	var ids []bool
	for _, s := range built.Scenarios {
		producers, consumers = append(producers, s.Produce...), append(consumers, s.Consume...)
	}
	for _, f := range producers {
		ids = append(ids, f.ClientID == d.ProducerID)
		if f.BatchBytes > d.BatchBytes && f.BatchBytes == f.SmallestBatch() {
			p.Qualify("batch.size", fmt.Sprintf("as %d, so that the largest record fits", f.BatchBytes))
		}
	}
	if d.Hash != "" {
		reconcileHash(p, d.Hash, producers)
	}
	for _, f := range consumers {
		ids = append(ids, f.ClientID == d.ConsumerID)
	}
	const overridden = "the script or a flag sets another value"
	count(p, "client.id", overridden, ids, func(same bool) bool { return same })

	type produce = plan.Produce
	count(p, "acks", overridden, producers, func(f produce) bool { return f.Acks == d.Acks })
	count(p, "compression.type", overridden, producers, func(f produce) bool { return f.Compression == d.Compression })
	count(p, "linger.ms", overridden, producers, func(f produce) bool { return f.Linger == d.Linger })
	count(p, "delivery.timeout.ms", overridden, producers, func(f produce) bool { return f.DeliveryTimeout == d.DeliveryTimeout })
	count(p, "batch.size", overridden, producers, func(f produce) bool { return f.BatchBytes == max(d.BatchBytes, f.SmallestBatch()) })
	count(p, "enable.idempotence", "it needs acks=all, and a script that does not decide otherwise", producers,
		func(f produce) bool { return f.Idempotent != d.NoIdempotence })
	count(p, inFlight, fmt.Sprintf("idempotent producers always allow %d", idempotentInFlight), producers, func(f produce) bool {
		return !f.Idempotent && f.InFlight == d.InFlight || f.Idempotent && d.InFlight == idempotentInFlight
	})

	type consume = plan.Consume
	count(p, "isolation.level", overridden, consumers, func(f consume) bool { return f.Isolation == d.Isolation })
	count(p, "client.rack", overridden, consumers, func(f consume) bool { return f.Fetch.Rack == d.Fetch.Rack })
	count(p, "fetch.max.wait.ms", overridden, consumers, func(f consume) bool { return f.Fetch.MaxWait == d.Fetch.MaxWait })
	count(p, "fetch.max.bytes", overridden, consumers, func(f consume) bool { return f.Fetch.MaxBytes == d.Fetch.MaxBytes })
	count(p, "fetch.min.bytes", overridden, consumers, func(f consume) bool { return f.Fetch.MinBytes == d.Fetch.MinBytes })
	count(p, "max.partition.fetch.bytes", overridden, consumers,
		func(f consume) bool { return f.Fetch.PartitionBytes == d.Fetch.PartitionBytes })
}

func reconcileHash(p *client.Properties, hash plan.Hash, producers []plan.Produce) {
	uses := func(f plan.Produce) bool { return f.Hash == hash && f.UsesHash() }
	for _, f := range producers {
		if uses(f) && f.HashesNullKeys() && cmp.Or(f.Key.Kind, "none") == "none" {
			p.Qualify("partitioner", "as in librdkafka, so all records without a key go to one partition")
		}
	}
	count(p, "partitioner", "the script or the capture decides the partitions", producers, uses)
}

// count records the outcome of a property that some or all of the flows do not use, for the reason why.
func count[F any](p *client.Properties, name, why string, flows []F, uses func(F) bool) {
	n := 0
	for _, f := range flows {
		if uses(f) {
			n++
		}
	}
	switch {
	case len(flows) == 0:
		p.Ignore("the load has no client of that kind", name)
	case n == 0:
		p.Ignore(why, name)
	case n < len(flows):
		p.Qualify(name, fmt.Sprintf("to %d of %d flows; for the others, %s", n, len(flows), why))
	}
}
