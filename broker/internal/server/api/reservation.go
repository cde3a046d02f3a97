package api

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// A request reserves heap before it uses it, and holds it until its response is sent (A7):
//
//	decoding    for its bytes and for each element that it names (decodeWithin)
//	handling    for what it multiplies, such as settings by topics (reserve), or a slot to list the broker's state (beginListing)
//	encoding    for the response as measured (footprint)

// These are estimates of heap, in bytes. TestReservationsCoverResponses compares them with what responses take.
const (
	elementBytes   = 512                         // a topic, partition or group: decoded, looked up, and encoded in the response
	explainedBytes = elementBytes + 2*maxMessage // an element whose result has an error message
	bodyCopies     = 3                           // copies of a request's strings: decoded, echoed or quoted, and encoded
	quoteFactor    = 8                           // a name in the error of each of its partitions: escaped, and wrapped once
	settingBytes   = 256                         // a described setting with its synonyms
	partitionBytes = 256                         // a described topic or partition

	// Produce and Fetch need no lease for their first prepaidBytes. They retain their buffers, and package listen charges a
	// small buffer at least that much more than it takes.
	prepaidBytes = 4 << 10
)

// reservation is the heap that one request has reserved. The zero value reserves nothing and always succeeds.
type reservation struct {
	account *memory.Account
	lease   *memory.Lease // nil until more than prepaid is reserved
	class   memory.Class
	prepaid int
	bytes   int

	// sharedArrays is the bytes of wire.Footprint.Arrays that the response does not take, because it repeats an array.
	sharedArrays int
}

// reservation starts a request's reservation. Brokers never wait: replication and the quorum must not depend on
// clients.
func (c *session) reservation(k wire.Key, at ordering) reservation {
	if c.caller.id.Broker {
		return reservation{}
	}
	m := reservation{account: c.account}
	switch {
	case k == wire.KeyProduce:
		m.class, m.prepaid = memory.Urgent, prepaidBytes
	case k == wire.KeyFetch:
		m.class, m.prepaid = memory.Poll, prepaidBytes
	case k == wire.KeyShareFetch:
		m.class = memory.Poll
	case !at.mayBeLarge():
		m.class = memory.Urgent
	}
	return m
}

// leased creates the lease if n bytes need one, and reports whether there is one.
func (m *reservation) leased(n int) bool {
	if m.lease == nil && m.account != nil && n > m.prepaid {
		m.lease = m.account.Lease(m.class)
	}
	return m.lease != nil
}

// resize sets the reservation to n bytes. An error closes the connection.
func (m *reservation) resize(ctx context.Context, n int) error {
	if m.leased(n) {
		if err := m.lease.Resize(ctx, int64(n)); err != nil {
			return err
		}
	}
	m.bytes = n
	return nil
}

// tryResize is resize without waiting, for optional parts of a response.
func (m *reservation) tryResize(n int) bool {
	if m.leased(n) && !m.lease.TryResize(int64(n)) {
		return false
	}
	m.bytes = n
	return true
}

// stallsAfter lets the connection be closed if the response is unsent after d while other requests wait for memory.
func (m *reservation) stallsAfter(d time.Duration) {
	if l := m.evictable(); l != nil {
		l.StallsAfter(d)
	}
}

// evictable returns the lease if it holds memory that other connections can use, and otherwise nil.
func (m *reservation) evictable() *memory.Lease {
	if m.lease == nil || !m.lease.Shared() {
		return nil
	}
	return m.lease
}

// footprint is the memory that a response and its encoding take, and the size of the encoding. Both are 0 if nothing is
// reserved.
func (m *reservation) footprint(resp wire.Message, version int16) (total, encoded int) {
	if m.account == nil {
		return 0, 0
	}
	const header = 16
	f := wire.Measure(resp, version)
	arrays, encoded := f.Arrays-m.sharedArrays, f.Encoded+header

	// The strings take at most as much as their encoding, and repeated arrays share theirs.
	text := encoded
	if m.sharedArrays > 0 {
		text = encoded/8 + int(float64(encoded)*float64(arrays)/float64(f.Arrays))
	}
	return arrays + arrays/4 + text + encoded, encoded
}

var errOverloaded = errors.New("too many requests wait for response memory")

// reserve adds n bytes to the request's reservation.
func (r *request) reserve(n int) error { return r.resize(r.memory.bytes + n) }

// resize sets the request's reservation to n bytes. Waiting does not count against the client's request quota.
func (r *request) resize(n int) error {
	if r.memory.tryResize(n) {
		return nil
	}

	if size := int64(len(r.body)); r.key != wire.KeyProduce && n <= r.largest() {
		// A waiting request keeps its buffer. Too many would leave producers no memory for theirs.
		defer r.s.waitingBytes.Add(-size)
		all := r.s.waitingBytes.Add(size)
		if all > r.s.Memory.Largest() {
			r.s.Memory.Refused()
			return fmt.Errorf("%w: %d bytes of requests are already waiting", errOverloaded, all-size)
		}
	}

	if n > r.largest() {
		r.noteTooLarge()
	}
	defer r.waitedSince(time.Now())
	return r.memory.resize(r.ctx, n)
}

func (r *request) noteTooLarge() {
	r.s.Refusals.Add("large requests", fmt.Sprintf("a %v request needed more than the %d MiB that the memory limit allows for "+
		"one; request less at once, or raise the broker's memory limit", r.key, r.largest()>>20))
}

func (r *request) waitedSince(begin time.Time) { r.waited += time.Since(begin) }

// largest is the most that the request may reserve.
func (r *request) largest() int {
	if r.memory.account == nil {
		return math.MaxInt
	}
	return int(r.s.Memory.Largest())
}

// maxElements is how many topics, partitions, groups and the like one request may name, whatever the memory limit.
const maxElements = 1_000_000

// A request of at most smallBody bytes, or Produce and Fetch, may decode fewElements before it reserves anything.
const (
	smallBody   = 2 << 10
	fewElements = 128
)

// decode reads the body and reserves memory for a result for each of its elements. Like Kafka, it ignores trailing bytes.
func (r *request) decode(m wire.Message) error {
	each := elementBytes
	if explained[r.key] {
		each = explainedBytes
	}
	var counts wire.Counts
	err := r.decodeWithin(bodyCopies*len(r.body), each, func(limit int) (_ int, err error) {
		if counts, err = wire.DecodeCounted(m, r.version, r.body, limit); err != nil {
			m.Default()
		}
		return counts.Elements, err
	})

	// The error message of every element may quote the request's longest string.
	if quoted := quoteFactor * counts.LongestString; err == nil && quoted > each {
		err = r.reserve(counts.Elements * (quoted - each))
	}
	if err == nil && listsState(m) {
		err = r.beginListing()
	}
	return err
}

// decodeWithin decodes a request that needs fixed bytes, and each bytes for every element. The number of elements is
// known only afterwards, so it retries with a growing bound. It releases its memory before it waits for more, and so
// keeps its priority.
func (r *request) decodeWithin(fixed, each int, decode func(limit int) (elements int, err error)) error {
	if r.memory.account == nil {
		_, err := decode(maxElements)
		return err
	}

	// Only Produce and Fetch have prepaid memory. They name about as many elements as the connection's previous one did.
	limit := min(max((r.largest()-fixed)/each, 0), maxElements)
	hot := r.memory.prepaid > 0
	bound := fewElements
	if hot {
		bound = max(bound, r.session.lastElements+r.session.lastElements/8)
	}

	for ; ; bound *= 4 {
		bound = min(bound, limit, len(r.body))
		if bound > fewElements || fixed > bodyCopies*smallBody {
			r.memory.tryResize(0)
			if err := r.resize(fixed + bound*each); err != nil {
				return err
			}
		}

		// If the request exceeds the bound, the loop tries a larger one, unless the bound has reached one of its limits.
		elements, err := decode(bound)
		switch {
		case err == nil:
			if hot {
				r.session.lastElements = elements
			}
			return r.resize(fixed + min(elements, bound)*each)
		case !errors.Is(err, wire.ErrBudget) || bound == len(r.body) || bound == maxElements:
			return err
		case bound == limit:
			r.noteTooLarge()
			r.s.Memory.Refused()
			return fmt.Errorf("%w: %w; request less at once, or raise the broker's memory limit", memory.ErrTooLarge, err)
		}
	}
}

// explained has the keys whose responses carry an error message for each element. A message may quote a long name again
// and again.
var explained = func() map[wire.Key]bool {
	var inArray func(t reflect.Type, nested bool) bool
	inArray = func(t reflect.Type, nested bool) bool {
		if t.Kind() == reflect.Slice {
			return inArray(t.Elem(), true)
		}
		for i := 0; t.Kind() == reflect.Struct && i < t.NumField(); i++ {
			if f := t.Field(i); (nested && f.Name == "ErrorMessage") || inArray(f.Type, nested) {
				return true
			}
		}
		return false
	}

	keys := map[wire.Key]bool{}
	for _, c := range wire.Codecs() {
		keys[c.Key] = inArray(reflect.TypeOf(wire.NewResponse(c.Key)).Elem(), false)
	}
	// Tools describe all groups in one request, and these handlers measure each result (admitListed).
	keys[wire.KeyDescribeGroups], keys[wire.KeyConsumerGroupDescribe], keys[wire.KeyShareGroupDescribe] = false, false, false
	// Those tools look up all coordinators first. That response's long messages are the same string for every key.
	keys[wire.KeyFindCoordinator] = false
	return keys
}()

// listsState reports whether the response grows with the broker's state rather than with the request. Such a response
// holds each item at most once, and its size is known only when it is built.
func listsState(m wire.Message) bool {
	switch m := m.(type) {
	case *wire.OffsetFetchRequest:
		for _, g := range m.Groups {
			if g.Topics == nil {
				return true
			}
		}
		return len(m.Groups) == 0 && m.Topics == nil
	case *wire.ElectLeadersRequest:
		return m.Topics == nil
	case *wire.DescribeGroupsRequest, *wire.ConsumerGroupDescribeRequest, *wire.ListGroupsRequest,
		*wire.DescribeProducersRequest, *wire.DescribeTransactionsRequest, *wire.ListTransactionsRequest,
		*wire.DescribeACLsRequest, *wire.DescribeClientQuotasRequest, *wire.DescribeUserSCRAMCredentialsRequest,
		*wire.DescribeLogDirsRequest, *wire.DescribeTopicPartitionsRequest, *wire.ListConfigResourcesRequest,
		*wire.ListPartitionReassignmentsRequest, *wire.ShareGroupDescribeRequest, *wire.DescribeShareGroupOffsetsRequest:
		return true
	}
	return false
}

var errListTooLarge = errors.New("the response needs too much memory; request less at once, or raise the broker's memory limit")

// admitListed counts a part of a listing, given as a response that holds only that part. If the whole would no longer fit, the
// handler must send the error in place of the part. A closed connection would make the client retry until it times out.
func (r *request) admitListed(part wire.Message) error {
	bytes, _ := r.memory.footprint(part, r.version)
	// decode has reserved elementBytes for each part that the request names. The margin covers the parts that it does not name.
	bytes = max(bytes-elementBytes, 0)
	if bytes > 0 && r.memory.bytes+r.listed+bytes > r.largest()-r.largest()/64 {
		return r.refuseListing()
	}
	r.listed += bytes
	return nil
}

// refuseListing reports the refusal to the operator, because few of the responses carry a message.
func (r *request) refuseListing() error {
	if !r.listingRefused {
		r.listingRefused = true
		r.noteTooLarge()
		r.s.Memory.Refused()
	}
	return errListTooLarge
}

// maxListings is how many responses of one key may list the broker's state before they are measured and reserved.
const maxListings = 2

func newListings() map[wire.Key]chan struct{} {
	slots := map[wire.Key]chan struct{}{}
	for _, c := range wire.Codecs() {
		slots[c.Key] = make(chan struct{}, maxListings)
	}
	return slots
}

// beginListing waits for a listing slot. A request that has a slot may wait for memory, so one that holds shared memory
// must not wait for a slot: it takes the exclusive lease instead.
func (r *request) beginListing() error {
	defer r.waitedSince(time.Now())
	switch m := &r.memory; {
	case m.account == nil:
		return nil
	case m.lease != nil && m.lease.Shared():
		return m.lease.Exclusive(r.ctx)
	}

	timer := time.NewTimer(memory.MaxWait)
	defer timer.Stop()
	select {
	case r.s.listings[r.key] <- struct{}{}:
		r.listing = true
		return nil
	case <-timer.C:
		r.s.Memory.Refused()
		return memory.ErrExhausted
	case <-r.ctx.Done():
		return context.Cause(r.ctx)
	}
}

func (r *request) endListing() {
	if r.listing {
		r.listing = false
		<-r.s.listings[r.key]
	}
}

// brokerDelay is how long a response may wait for the disk, replicas or the controller before that counts as a stall.
const brokerDelay = 15 * time.Second

// reserveResponse is called when the handler has returned. It reserves what a finished response takes, and starts the
// clock for eviction.
func (r *request) reserveResponse(p listen.Pending) (err error) {
	grace := time.Duration(0)
	switch p := p.(type) {
	case *readyResponse:
		var total int
		total, p.size = r.memory.footprint(p.m, p.version)
		err = r.resize(total)
		p.memory = r.memory
	case *delayedResponse:
		if r.key == wire.KeyJoinGroup || r.key == wire.KeySyncGroup {
			// A rebalance may take minutes, and the group now owns what was decoded.
			r.memory.tryResize(0)
		}
		r.memory.leased(1)
		p.memory, grace = r.memory, brokerDelay
	case *pendingShareFetch:
		r.memory.leased(1)
		p.memory, grace = r.memory, brokerDelay
	case *pendingProduce:
		// pendingProduce.unblockLater starts the clock.
		return nil
	}
	r.memory.stallsAfter(grace + memory.StallTime)
	return err
}

// evict closes a connection whose response has stalled. It logs at most one line a second; the metric counts all.
func (s *Server) evict(peer listen.Peer, bytes int64) {
	if s.evictionLogged.Due(time.Now(), time.Second) {
		s.Logger.Warn("closing a connection whose unsent response holds memory that other requests wait for; the client reads too slowly",
			"remote", peer.Remote, "listener", peer.Listener, "bytes", bytes)
	}
	peer.Close()
}
