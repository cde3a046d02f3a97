package group

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
	"github.com/streambus/streambus/broker/internal/coordination/group/share"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
)

// Shares serves the requests for share groups: those of members, of partition leaders and of operators. Every result
// waits until the records that it depends on are durable (G7). It is safe for concurrent use.
//
// All methods may fail with the retriable ErrNotAvailable.
type Shares struct{ c *Coordinator }

// Result is a value, or an error instead.
type Result[T any] struct {
	Value T
	Err   error
}

// changeShare runs f on a share group under its lock, and writes the records that f returns. If f fails, it must leave
// the group unchanged. With create, an unused ID becomes a share group. Errors: ErrNotFound, ErrNotAvailable, f's.
func changeShare[T any](c *Coordinator, id string, create bool, f func(*share.Group) (T, []consumer.Record, error)) *Reply[Result[T]] {
	return changeShareIf(c, id, "", create, func(*core) error { return nil }, f)
}

// changeShareIf is changeShare if admit returns no error for the group. A new group must fit the holder's share.
func changeShareIf[T any](c *Coordinator, id, holder string, create bool, admit func(*core) error,
	f func(*share.Group) (T, []consumer.Record, error)) *Reply[Result[T]] {
	r := newReply[Result[T]]()
	e, err := c.lockGroup(id, holder, create)
	if err != nil {
		r.complete(Result[T]{Err: err})
		return r
	}
	defer c.finishStep(e)
	g, records := e.group.share, []consumer.Record(nil)
	if g == nil {
		if !create || !e.group.unused() || !e.group.noPendingMembers() || c.Offsets.Has(id) {
			r.complete(Result[T]{Err: fmt.Errorf("%w: %q is not a share group", ErrNotFound, id)})
			return r
		}
		g, records = share.New()
	}
	if err := admit(&e.group); err != nil {
		r.complete(Result[T]{Err: err})
		return r
	}
	value, more, err := f(g)
	if err != nil {
		records, more = nil, nil
	} else if e.group.share == nil {
		e.group.classic, e.group.share = nil, g
		c.groups.shares.Store(e, nil)
	}
	e.save(c.Offsets, e.group.keyValues(append(records, more...)), func(writeErr error) {
		if writeErr != nil {
			r.complete(Result[T]{Err: clientError(writeErr)})
			return
		}
		r.complete(Result[T]{value, err})
	})
	return r
}

// lockGroup returns a group's entry, locked. Errors: ErrNotFound, ErrNotAvailable, ErrMaxSize.
func (c *Coordinator) lockGroup(id, holder string, create bool) (*entry, error) {
	if create {
		if err := c.admitGroup(id, holder); err != nil {
			return nil, err
		}
	}
	for {
		e, open := c.groups.find(id, create)
		switch {
		case !open:
			return nil, ErrNotAvailable
		case e == nil:
			return nil, noGroup(ErrNotFound, id)
		case !e.lockLive():
		case e.closed:
			e.mu.Unlock()
			return nil, ErrNotAvailable
		default:
			return e, nil
		}
	}
}

func failed[T any](err error) *Reply[Result[T]] {
	r := newReply[Result[T]]()
	r.complete(Result[T]{Err: err})
	return r
}

// Heartbeat handles a ShareGroupHeartbeat, and fills in h.Timeouts and h.MaxSize. A joining member creates the group.
// Errors: ErrInvalidRequest, ErrInvalidGroup, ErrNotFound, ErrUnknownMember, ErrFencedEpoch, ErrMaxSize.
func (s Shares) Heartbeat(id string, h share.Heartbeat) *Reply[Result[HeartbeatResult]] {
	l := &s.c.limits
	names := append([]string{id, h.Member, h.ClientID, h.ClientHost}, h.Topics...)
	if h.Rack != nil {
		names = append(names, *h.Rack)
	}
	if err := cmp.Or(checkNames(names...), h.Check()); err != nil {
		return failed[HeartbeatResult](err)
	}
	h.Timeouts, h.MaxSize = l.shareTimeouts(id), l.ShareMaxSize
	if h.Epoch == consumer.LeaveEpoch {
		h.Interval = 0
	}
	joins := h.Epoch == consumer.JoinEpoch
	admit := func(c *core) error { return c.admitHeartbeat(Identity{Member: h.Member}, h.Holder, h.Epoch, h.Bytes()) }
	return changeShareIf(s.c, id, h.Holder, joins, admit, func(g *share.Group) (HeartbeatResult, []consumer.Record, error) {
		topics, interval := l.shareTopics(), h.Interval
		result, records, err := g.Heartbeat(time.Now(), topics, h)
		if g.Divided(topics) {
			interval = min(interval, dividedInterval)
		}
		return HeartbeatResult{Result: result, Interval: interval}, records, err
	})
}

// dividedInterval is the longest heartbeat interval of a group whose assignments follow the backlog, because a member
// learns of its assignment only from a heartbeat. Its timeouts stay those of the configured interval.
const dividedInterval = time.Second

// Probes returns a share group's questions for the leaders of its partitions. Unless always, it returns none if the
// group's assignments do not depend on the answers.
func (s Shares) Probes(id string, always bool) (all []state.Probe) {
	topics := s.c.limits.shareTopics()
	_ = s.read(id, func(g *share.Group) { // a deleted group has none
		if always || g.Divided(topics) {
			all = g.Probes(id)
		}
	})
	return all
}

// Observe gives a share group the answers to its Probes. It does not wait.
func (s Shares) Observe(id string, all []share.Observation) {
	changeShare(s.c, id, false, func(g *share.Group) (none struct{}, _ []consumer.Record, _ error) {
		return none, g.Observe(time.Now(), s.c.limits.shareTopics(), all), nil
	})
}

// Open opens a share partition for its leader. After a reset, it may wait for that broker. Errors: ErrNotFound,
// state.ErrNotFound, state.ErrFenced.
func (s Shares) Open(o state.Open) *Reply[Result[state.Opened]] {
	verified := s.verifyReset(o)
	var random [8]byte
	rand.Read(random[:])
	return changeShare(s.c, o.Group, false, func(g *share.Group) (state.Opened, []consumer.Record, error) {
		if reset, ok := resetBefore(g, o); ok && reset != verified {
			return state.Opened{}, nil, ErrNotAvailable
		}
		opened, r, err := g.Partitions.Open(o, state.Token(binary.BigEndian.Uint64(random[:])|1))
		return opened, []consumer.Record{r}, err
	})
}

// Save saves share partitions of one group, and returns nil, state.ErrNotFound or state.ErrFenced for each. Errors:
// ErrNotFound.
func (s Shares) Save(id string, all []state.Save) *Reply[Result[[]error]] {
	return changeShare(s.c, id, false, func(g *share.Group) (errs []error, records []consumer.Record, _ error) {
		errs = make([]error, len(all))
		for i := range all {
			var r consumer.Record
			if r, errs[i] = g.Partitions.Save(all[i]); errs[i] == nil {
				records = append(records, r)
			}
		}
		return errs, records, nil
	})
}

// ResetOffsets sets start offsets of an empty group, and creates the group if necessary. It may wait for other brokers.
// Errors: ErrInvalidGroup, ErrNotFound, ErrNotEmpty.
func (s Shares) ResetOffsets(id string, all []share.Offset) *Reply[Result[struct{}]] {
	if err := checkNames(id); err != nil {
		return failed[struct{}](err)
	}
	s.bindResets(all)
	return changeShare(s.c, id, true, func(g *share.Group) (none struct{}, _ []consumer.Record, _ error) {
		if g.Len() > 0 {
			return none, nil, fmt.Errorf("%w: %q has members", ErrNotEmpty, id)
		}
		return none, g.Partitions.Reset(s.c.Image(), all), nil
	})
}

// DeleteOffsets deletes an empty group's state for whole topics, and reports for each whether there was any. Errors:
// ErrNotFound, ErrNotEmpty.
func (s Shares) DeleteOffsets(id string, topics []consumer.ID) *Reply[Result[[]bool]] {
	return changeShare(s.c, id, false, func(g *share.Group) (existed []bool, records []consumer.Record, _ error) {
		if g.Len() > 0 {
			return nil, nil, fmt.Errorf("%w: %q has members", ErrNotEmpty, id)
		}
		for _, topic := range topics {
			tombstones := g.Partitions.Delete(topic)
			existed, records = append(existed, len(tombstones) > 0), append(records, tombstones...)
		}
		return existed, records, nil
	})
}

// Describe describes a share group. Errors: ErrNotFound, also for a group of another type.
func (s Shares) Describe(id string) (d ConsumerDescription, err error) {
	topics := s.c.limits.shareTopics()
	err = s.read(id, func(g *share.Group) { d = ConsumerDescription{g.Describe(topics), topics.Image} })
	return d, err
}

// Offsets returns a share group's position in each partition. It may include deleted topics, and saves that are not
// durable yet. Errors: as for Describe.
func (s Shares) Offsets(id string) (all []share.Offset, err error) {
	err = s.read(id, func(g *share.Group) { all = g.Offsets() })
	return all, err
}

func (s Shares) read(id string, f func(*share.Group)) error {
	e, err := s.c.lockGroup(id, "", false)
	if err != nil {
		return err
	}
	defer e.mu.Unlock()
	if e.group.share == nil {
		return fmt.Errorf("%w: %q is not a share group", ErrNotFound, id)
	}
	f(e.group.share)
	return nil
}

// Names returns the IDs of the share groups, in any order.
func (s Shares) Names() (all []string) {
	for e := range s.c.groups.shares.Range {
		all = append(all, e.(*entry).group.id)
	}
	return all
}

// tickAll makes every share group drop the state of deleted topics, without waiting for it.
func (s Shares) tickAll() {
	for e := range s.c.groups.shares.Range {
		s.c.timers.Set(e.(*entry), time.Now())
	}
}

// stepShare applies a Tick to a share group, and refuses the requests of the classic protocol.
func (c *core) stepShare(now time.Time, ev Event) ([]Effect, []keyValue) {
	refusal := func(err error) error { return fmt.Errorf("%w: %q is a share group", err, c.id) }
	switch ev := ev.(type) {
	case Tick:
		return nil, c.keyValues(c.share.Tick(now, c.limits.shareTopics()))
	case Join:
		result := JoinResult{Err: refusal(ErrInconsistentProtocol), Generation: NoGeneration, Member: ev.Identity.Member}
		return []Effect{{ev.Ticket, result}}, nil
	case Sync:
		return []Effect{{ev.Ticket, SyncResult{Err: refusal(ErrUnknownMember)}}}, nil
	case Heartbeat:
		return []Effect{{ev.Ticket, ErrResult{refusal(ErrUnknownMember)}}}, nil
	case Leave:
		errs := make([]error, len(ev.Members))
		for i := range errs {
			errs[i] = refusal(ErrUnknownMember)
		}
		return []Effect{{ev.Ticket, LeaveResult{errs}}}, nil
	}
	panic(fmt.Sprintf("group: event %T of a share group", ev))
}

// batchBytes is the approximate size at which a share group's records continue in another batch.
const batchBytes = 512 << 10

// nextBatch splits off the leading records that fill a batch. A share group has a record per partition, and its
// changes need not be atomic, so the number of partitions does not limit it. Other groups' records stay together.
func (c *core) nextBatch(kvs []keyValue) (first, rest []keyValue) {
	const overhead = 100 // of a record, beyond its group ID and runs
	size := 0
	for i := 0; c.share != nil && i < len(kvs); i++ {
		size += overhead + len(c.id)
		if v, ok := kvs[i].value.(*record.ShareStateValue); ok {
			size += len(v.Runs)
		}
		if size > batchBytes && i > 0 {
			return kvs[:i:i], kvs[i:]
		}
	}
	return kvs, nil
}
