package api

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"time"

	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/wire"
)

// Quota enforcement (KIP-13, KIP-124, KIP-219, KIP-599). When a client exceeds a quota, its response is sent at once
// with ThrottleTimeMs, and the connection is muted for that long (listen.Muter). A client that obeys the throttle time
// does not notice the muting.
//
//	request time   every request: its handler's time, and the listen.Work since the connection's last request
//	bytes          produce and fetch, by caller.charge
//	mutations      partitions created and deleted, by request.chargeMutations

// throttling is the table's column that says how a client learns that it is throttled.
type throttling uint8

const (
	// throttleField means that the response reports the throttle time in ThrottleTimeMs.
	throttleField throttling = iota + 1
	// muteOnly means that the response has no such field, so the connection is muted without notice.
	muteOnly
)

// throttleOf returns a response's ThrottleTimeMs field, or nil if it has none.
func throttleOf(m wire.Message) *int32 {
	if table[m.Key()].throttling != throttleField {
		return nil
	}
	return reflect.ValueOf(m).Elem().FieldByName("ThrottleTimeMs").Addr().Interface().(*int32)
}

// errQuota refuses a mutation over the quota, in versions that have THROTTLING_QUOTA_EXCEEDED.
var errQuota = errors.New("the controller mutation quota is exceeded")

// throttled is a Pending whose response can carry a throttle time.
type throttled interface{ throttle(time.Duration) }

// charge records n bytes and mutes the connection if necessary. It returns the throttle time for the response.
func (c *caller) charge(k quota.Kind, n int) time.Duration {
	d := c.session.s.Quotas.Record(time.Now(), k, c.id.User(), c.client, float64(n))
	c.session.mute(d)
	c.session.tracked.count(k, n, d)
	return d
}

// debt mutes the connection for the client's remaining throttle time, and returns it.
func (c *caller) debt(k quota.Kind) time.Duration {
	d := c.session.s.Quotas.Debt(time.Now(), k, c.id.User(), c.client)
	c.session.mute(d)
	return d
}

// applyThrottle charges the request's time, and if necessary mutes the connection and sets the response's throttle
// time. It returns the response to send. Brokers are exempt, since the controller depends on their calls.
func (r *request) applyThrottle(p listen.Pending, begin time.Time) listen.Pending {
	if r.id.Broker {
		return p
	}

	c, now := r.session, time.Now()
	took := now.Sub(begin)
	// A SASL connection has no user to charge until it has authenticated. Its work accumulates until then.
	if c.sasl != nil && !c.charged {
		c.work.Add(took)
		if c.sasl.user == "" {
			return p
		}
		took = 0
		c.track(r.ctx)
	}

	first := !c.charged
	owed := c.chargeTime(now, 1, took)
	d := max(r.throttleTime, owed)
	if d <= 0 {
		return p
	}

	c.mute(d)
	if t, ok := p.(throttled); ok {
		t.throttle(d)
	}
	if first && owed > 0 && p != nil && (r.key == wire.KeyAPIVersions || r.key == wire.KeySASLAuthenticate) {
		return &heldResponse{p, now.Add(owed)}
	}
	return p
}

// chargeTime charges took and the connection's work to its current user, and returns the throttle time.
func (c *session) chargeTime(now time.Time, requests int64, took time.Duration) time.Duration {
	took += c.work.Take()
	c.charged = true
	if c.tracked != nil {
		c.tracked.Requests.Add(requests)
		c.tracked.Work.Add(int64(took))
	}
	return c.s.Quotas.RecordTime(now, c.caller.id.User(), c.header.ClientID, took)
}

// End implements listen.Ender. It charges the work for the last responses.
func (c *session) End() {
	if c.charged {
		c.chargeTime(time.Now(), 0, 0)
		c.tracked.end(c)
	}
}

// heldResponse delays the response that completes a connection's setup. Muting does not slow a client that reconnects.
type heldResponse struct {
	listen.Pending
	until time.Time
}

func (*heldResponse) Ready() bool { return false }

func (h *heldResponse) Finish(ctx context.Context, o *listen.Out) error {
	// The wrapped Finish must run even if ctx ends, because it releases resources.
	_ = sleep.For(ctx, time.Until(h.until))
	return h.Pending.Finish(ctx, o)
}

// chargeMutations charges the creation or deletion of n partitions. Versions from strict on are refused when over the
// quota; older ones are throttled afterwards. Errors: errQuota.
func (r *request) chargeMutations(n int, strict int16) error {
	d, ok := r.s.Quotas.Mutate(time.Now(), r.id.User(), r.client, n, r.version >= strict)
	r.throttleTime = max(r.throttleTime, d)
	if !ok {
		return fmt.Errorf("%w: try again in %d ms", errQuota, throttleMs(d))
	}
	return nil
}

// mute stops reading from the connection for d. Both the reader and the writer call it; the later end wins.
func (c *session) mute(d time.Duration) {
	if d <= 0 {
		return
	}
	now := int64(time.Since(c.s.started))
	until := now + int64(d)
	for old := c.muted.Load(); old < until; old = c.muted.Load() {
		if c.muted.CompareAndSwap(old, until) {
			if c.tracked != nil {
				c.tracked.Throttled.Add(until - max(old, now))
			}
			return
		}
	}
}

// Muted implements listen.Muter.
func (c *session) Muted() time.Duration {
	until := c.muted.Load()
	// Most connections are never muted, and need not read the clock.
	if until == 0 {
		return 0
	}
	return time.Duration(until) - time.Since(c.s.started)
}

// throttleMs converts d to milliseconds, rounding up.
func throttleMs(d time.Duration) int32 {
	return int32(min((d+time.Millisecond-1)/time.Millisecond, math.MaxInt32))
}
