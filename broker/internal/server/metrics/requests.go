package metrics

import (
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/timing"
	"github.com/streambus/streambus/wire"
)

// Requests counts Kafka requests by API key. The zero value is ready to use and must not be copied. Its methods are
// safe for concurrent use and do not allocate once a key and its response type have been seen.
type Requests struct {
	keys  [maxKey]atomic.Pointer[request] // allocated on a key's first request
	plans sync.Map                        // reflect.Type to *plan

	// Malformed counts requests that caused their connection to be closed, Unanswered those whose client disconnected
	// before the response, and Panics the panics in inter-broker requests, which the listener does not see.
	Malformed, Unanswered, Panics atomic.Uint64

	Followers Followers
	Produce   ProducePhases
}

// ProducePhases divides the time of each successful produce request into consecutive phases.
type ProducePhases struct{ Queue, Flush, Replication, Response timing.Histogram }

// Followers counts follower fetches. They are also included in the counters of Fetch.
type Followers struct {
	Time timing.Histogram // of each fetch; observed after End
	Sent atomic.Uint64    // bytes of record batches
}

const (
	maxKey      = 128 // Kafka's are below 100
	maxVersions = 32
	minCode     = -1
	maxCode     = 160 // Kafka's are below 140; others count as -1
)

// request holds the counters of one API key.
type request struct {
	versions [maxVersions]atomic.Uint64
	codes    [maxCode - minCode + 1]atomic.Uint64
	inFlight atomic.Int64
	time     timing.Histogram
}

// of returns the counters of a key, or nil if it has had no request.
func (r *Requests) of(k wire.Key) *request {
	if k < 0 || k >= maxKey {
		return nil
	}
	return r.keys[k].Load()
}

// all iterates over the keys that have had a request.
func (r *Requests) all(yield func(wire.Key, *request) bool) {
	for k := range wire.Key(maxKey) {
		if c := r.of(k); c != nil && !yield(k, c) {
			return
		}
	}
}

// Begin counts a received request. The key must be a supported one, so that clients cannot allocate counters for
// invented keys. The caller must call End.
func (r *Requests) Begin(k wire.Key, version int16) {
	c := r.of(k)
	if c == nil && k >= 0 && k < maxKey {
		r.keys[k].CompareAndSwap(nil, &request{})
		c = r.of(k)
	}
	if c != nil {
		c.inFlight.Add(1)
		c.versions[min(max(int(version), 0), maxVersions-1)].Add(1)
	}
}

// End records that a request has completed, with or without a response.
func (r *Requests) End(k wire.Key, took time.Duration) {
	if c := r.of(k); c != nil {
		c.inFlight.Add(-1)
		c.time.Observe(took)
	}
}

// Response counts the error codes in a response: every field of type wire.ErrorCode, so one per topic, partition or
// group, as Kafka does. m must be a pointer to a struct.
func (r *Requests) Response(k wire.Key, m wire.Message) {
	c := r.of(k)
	if c == nil {
		return
	}
	v := reflect.ValueOf(m).Elem()
	p, ok := r.plans.Load(v.Type())
	if !ok {
		p, _ = r.plans.LoadOrStore(v.Type(), planOf(v.Type()))
	}
	p.(*plan).walk(v, c)
}

func (c *request) code(code wire.ErrorCode) {
	if code < minCode || code > maxCode {
		code = wire.CodeUnknownServerError
	}
	c.codes[code-minCode].Add(1)
}

// plan lists the fields of a struct that are error codes or contain some.
type plan struct {
	codes []int
	sub   []subPlan
}

type subPlan struct {
	field int
	slice bool
	plan  *plan
}

var codeType = reflect.TypeFor[wire.ErrorCode]()

func planOf(t reflect.Type) *plan {
	p := &plan{}
	for i := range t.NumField() {
		f := t.Field(i).Type
		slice := f.Kind() == reflect.Slice
		if slice {
			f = f.Elem()
		}
		switch {
		case f == codeType && !slice:
			p.codes = append(p.codes, i)
		case f.Kind() == reflect.Struct && f != t:
			if sub := planOf(f); len(sub.codes)+len(sub.sub) > 0 {
				p.sub = append(p.sub, subPlan{i, slice, sub})
			}
		}
	}
	return p
}

func (p *plan) walk(v reflect.Value, c *request) {
	for _, i := range p.codes {
		c.code(wire.ErrorCode(v.Field(i).Int()))
	}
	for _, s := range p.sub {
		f := v.Field(s.field)
		if !s.slice {
			s.plan.walk(f, c)
			continue
		}
		for i := range f.Len() {
			s.plan.walk(f.Index(i), c)
		}
	}
}

// Times returns the durations of a key's completed requests.
func (r *Requests) Times(k wire.Key) (s timing.Snapshot) {
	if c := r.of(k); c != nil {
		return c.time.Snapshot()
	}
	return s
}

// Counts are the totals of one API key.
type Counts struct {
	Total    uint64 // received
	InFlight int64
	Ended    uint64
	Errors   uint64 // error codes sent
}

// Of returns the totals of a key.
func (r *Requests) Of(k wire.Key) (n Counts) {
	c := r.of(k)
	if c == nil {
		return n
	}
	for i := range c.versions {
		n.Total += c.versions[i].Load()
	}
	for i := range c.codes {
		if i+minCode != int(wire.CodeNone) {
			n.Errors += c.codes[i].Load()
		}
	}
	n.InFlight, n.Ended = c.inFlight.Load(), c.time.Snapshot().Count
	return n
}
