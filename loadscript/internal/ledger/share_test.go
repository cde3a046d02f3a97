package ledger

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// Each case has one record, at offset 0, and a delivery limit of 3. The group has moved past it unless it is pending.
func TestShareGroup(t *testing.T) {
	type step func(*ShareGroup)
	from := func(broker, count int32, requested int64) step {
		return func(g *ShareGroup) { g.Delivered(Delivery{Count: count, Broker: broker, Requested: requested}) }
	}
	deliver := func(count int32) step { return from(1, count, 1) }
	send := func(ack AckType) step { return func(g *ShareGroup) { g.Acknowledging(0, 0, ack) } }
	confirm := func(ack AckType, count int32) step {
		return func(g *ShareGroup) { send(ack)(g); g.Confirmed(0, 0, ack, count, 100, true) }
	}
	late := func(locked bool) step { return func(g *ShareGroup) { g.Confirmed(0, 0, Accept, 1, 100, locked) } }
	letter := func(g *ShareGroup) { g.DeadLetter(0, 0) }
	passed := func(g *ShareGroup) { g.Advance(0, 1) }
	lost := (*ShareGroup).FetchLost
	forget := func(g *ShareGroup) { // pushes the record out of the recent confirmations
		for offset := int64(1); offset <= maxRecent; offset++ {
			g.Delivered(Delivery{Offset: offset, Count: 1})
			g.Confirmed(0, offset, Accept, 1, 100, true)
		}
	}
	for name, c := range map[string]struct {
		deadLetters bool
		steps       []step
		logStart    []int64
		want        ShareVerdict
	}{
		"accepted":            {steps: []step{deliver(1), confirm(Accept, 1)}, want: ShareVerdict{Accepted: 1}},
		"retried":             {steps: []step{deliver(1), confirm(Release, 1), from(1, 2, 200), confirm(Reject, 2)}, want: ShareVerdict{Rejected: 1}},
		"released at limit":   {steps: []step{deliver(3), confirm(Release, 3)}, want: ShareVerdict{Exhausted: 1}},
		"crashed at limit":    {steps: []step{deliver(3)}, want: ShareVerdict{Exhausted: 1}},
		"never delivered":     {want: ShareVerdict{Skipped: 1}},
		"dropped on release":  {steps: []step{deliver(2), confirm(Release, 2)}, want: ShareVerdict{Skipped: 1}},
		"pending":             {steps: []step{deliver(1), send(Accept)}, want: ShareVerdict{Pending: 1}},
		"expired":             {logStart: []int64{1}, want: ShareVerdict{Expired: 1}},
		"unknown outcome":     {steps: []step{deliver(1), send(Accept)}, want: ShareVerdict{Unconfirmed: 1}},
		"unknown, then again": {steps: []step{deliver(1), send(Accept), from(1, 2, 200), confirm(Accept, 2)}, want: ShareVerdict{Accepted: 1}},

		"last attempt unseen":       {steps: []step{deliver(2), lost}, want: ShareVerdict{Unconfirmed: 1}},
		"too few unseen attempts":   {steps: []step{lost, deliver(1), lost}, want: ShareVerdict{Skipped: 1}},
		"fetch lost after the skip": {steps: []step{deliver(2), passed, lost}, want: ShareVerdict{Skipped: 1}},

		"fetched after the ack":   {steps: []step{deliver(1), confirm(Accept, 1), from(2, 1, 200)}, want: ShareVerdict{Accepted: 1, RedeliveredAcked: 1}},
		"to a waiting fetch":      {steps: []step{deliver(1), confirm(Reject, 1), deliver(2)}, want: ShareVerdict{Rejected: 1, RedeliveredAcked: 1}},
		"before the confirmation": {steps: []step{deliver(1), send(Accept), deliver(2), late(true)}, want: ShareVerdict{Accepted: 1, RedeliveredAcked: 1}},
		"after the lock expired":  {steps: []step{deliver(1), send(Accept), deliver(2), late(false)}, want: ShareVerdict{Accepted: 1}},
		"slow response":           {steps: []step{deliver(2), confirm(Accept, 2), deliver(1)}, want: ShareVerdict{Accepted: 1}},
		"slow former leader":      {steps: []step{deliver(1), confirm(Accept, 1), from(2, 2, 1)}, want: ShareVerdict{Accepted: 1}},
		"long after the ack": {steps: []step{deliver(1), confirm(Accept, 1), forget, deliver(1), from(1, 1, 200)},
			want: ShareVerdict{Accepted: 1 + maxRecent, RedeliveredAcked: 1}},

		"dead letter":         {true, []step{deliver(1), confirm(Reject, 1), letter, letter}, nil, ShareVerdict{Rejected: 1, DeadLetters: 1}},
		"only a dead letter":  {true, []step{letter}, nil, ShareVerdict{Exhausted: 1, DeadLetters: 1}},
		"no dead letter":      {true, []step{deliver(1), confirm(Reject, 1)}, nil, ShareVerdict{Rejected: 1, MissingDeadLetters: 1}},
		"unknown, no letter":  {true, []step{deliver(1), send(Reject)}, nil, ShareVerdict{Unconfirmed: 1, MissingDeadLetters: 1}},
		"unseen, no letter":   {true, []step{deliver(2), lost}, nil, ShareVerdict{Skipped: 1}},
		"dead letter pending": {true, []step{deliver(1), confirm(Reject, 1)}, nil, ShareVerdict{Rejected: 1, PendingDeadLetters: 1}},
	} {
		topic := NewTopic("jobs", 1, 1, Options{})
		g, stream := topic.ShareGroup(topic.Reader("workers"), 3, c.deadLetters), topic.Stream(0, 0)
		stream.Acked(stream.Sent(), 0)
		for _, do := range c.steps {
			do(g)
		}
		behind := c.want.Pending + c.want.PendingDeadLetters
		if behind == 0 {
			passed(g)
		}
		got := g.Verify(c.logStart)
		if diff := cmp.Diff(c.want, got, cmpopts.IgnoreFields(got, "Topic", "Deliveries", "Redeliveries", "Examples")); diff != "" {
			t.Errorf("%s: (-want +got)\n%s", name, diff)
		}
		if want := got.Skipped + got.MissingDeadLetters + got.RedeliveredAcked; int64(len(got.Examples)) != want || g.Behind() != behind {
			t.Errorf("%s: %d behind, want %d; examples %v, want %d", name, g.Behind(), behind, got.Examples, want)
		}
	}
}

// Each case has two records with the same key, at offsets 0 and 1, and a delivery limit of 3.
func TestKeyOrder(t *testing.T) {
	type step func(*ShareGroup)
	deliver := func(offset int64, count int32, requested, received int64) step {
		return func(g *ShareGroup) {
			g.Delivered(Delivery{Offset: offset, Count: count, Broker: -1, Requested: requested, Received: received, Key: []byte("k")})
		}
	}
	first, second := deliver(0, 1, 1, 2), deliver(1, 1, 3, 4)
	send := func(g *ShareGroup) { g.Acknowledging(0, 0, Accept) }
	confirm := func(locked bool) step { return func(g *ShareGroup) { g.Confirmed(0, 0, Accept, 1, 9, locked) } }
	keyless := func(offset int64) step {
		return func(g *ShareGroup) { g.Delivered(Delivery{Offset: offset, Count: 1}) }
	}
	for name, c := range map[string]struct {
		steps []step
		want  int64
	}{
		"in order":                          {[]step{first, send, confirm(true), second}, 0},
		"before the confirmation":           {[]step{first, send, second, confirm(true)}, 0},
		"both in flight":                    {[]step{first, second, send, confirm(true)}, 1},
		"swapped":                           {[]step{second, first, send, confirm(true)}, 1},
		"retried after its successor":       {[]step{first, second, deliver(0, 2, 5, 6), send, confirm(true)}, 1},
		"back after a failover":             {[]step{first, send, second, deliver(0, 1, 5, 6)}, 1},
		"a former leader's slow response":   {[]step{first, send, second, deliver(0, 1, 1, 6), send, confirm(true)}, 0},
		"out of attempts":                   {[]step{deliver(0, 3, 1, 2), second, send, confirm(true)}, 0},
		"perhaps finished after the expiry": {[]step{first, second, send, confirm(false)}, 0},
		"without keys":                      {[]step{keyless(1), keyless(0), send, confirm(true)}, 0},
	} {
		topic := NewTopic("jobs", 1, 1, Options{})
		g := topic.ShareGroup(topic.Reader("workers"), 3, false)
		g.VerifyKeyOrder()
		for _, do := range c.steps {
			do(g)
		}
		if got := g.Verify(nil); got.OutOfKeyOrder != c.want || int64(len(got.Examples)) != c.want {
			t.Errorf("%s: %d out of order, want %d: %v", name, got.OutOfKeyOrder, c.want, got.Examples)
		}
	}
}
