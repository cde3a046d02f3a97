package decisions

import (
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// Both are multiples of the session timeout.
const (
	flapWindow = 100 // an expired session counts until the broker has had none for this long
	maxHold    = 20
)

// Damper keeps a flapping broker fenced. Each return would move leadership to it and put it back in the ISR, and each
// failure would then stall acks=all for a session timeout. The first expired session is free. After the second, the
// broker must respond without a gap for two session timeouts, and each further one doubles that. A restart clears the
// record.
type Damper struct {
	Session time.Duration
	brokers map[int32]flaps
}

type flaps struct {
	epoch      int64 // of the broker
	count      int
	lastSilent time.Time
}

// Expired records that a broker was fenced for silence. It returns how often that has happened recently, and the hold.
func (d *Damper) Expired(b *meta.Broker, now time.Time) (count int, hold time.Duration) {
	f := d.brokers[b.ID]
	if f.epoch != b.Epoch || now.Sub(f.lastSilent) > flapWindow*d.Session {
		f = flaps{epoch: b.Epoch}
	}
	f.count, f.lastSilent = f.count+1, now
	if d.brokers == nil {
		d.brokers = map[int32]flaps{}
	}
	d.brokers[b.ID] = f
	return f.count, d.Hold(b, now)
}

// Silent records that a fenced broker does not respond, which restarts its hold.
func (d *Damper) Silent(b *meta.Broker, now time.Time) {
	if f, ok := d.brokers[b.ID]; ok && f.epoch == b.Epoch {
		f.lastSilent = now
		d.brokers[b.ID] = f
	}
}

// Hold returns how much longer a broker stays fenced if it keeps responding.
func (d *Damper) Hold(b *meta.Broker, now time.Time) time.Duration {
	f := d.brokers[b.ID]
	if f.epoch != b.Epoch || f.count < 2 {
		return 0
	}
	hold := min(d.Session<<min(f.count-1, 10), maxHold*d.Session)
	return max(hold-now.Sub(f.lastSilent), 0)
}

// Needs reports whether a partition is offline or below its min ISR without a fenced broker. Then even a flapping broker
// is better than none.
func (r Policy) Needs(i *meta.Image, id int32) (needed bool) {
	r.on(i).each(id, func(t *meta.Topic, _ int32, at meta.Replicas) {
		needed = needed || len(at.ISR) < max(min(r.MinISR(t), at.Factor()), 1)
	})
	return needed
}
