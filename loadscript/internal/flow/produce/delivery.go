package produce

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// deliveryTimer applies the delivery timeout to records with their own timestamps. franz-go counts its timeout from a record's
// timestamp, so an old record would fail at once. It treats a record whose context is canceled like one that has timed out.
// Only the goroutine that sends a producer's records uses its timer.
type deliveryTimer struct {
	timeout time.Duration
	current context.Context
	opened  time.Time
}

// deliveryWindow is how long records share a context, and so the most that their timeout is extended.
const deliveryWindow = 100 * time.Millisecond

// start returns the context of a record that is sent now.
func (d *deliveryTimer) start() context.Context {
	if time.Since(d.opened) >= deliveryWindow {
		// While it waits for a producer ID, the client recognizes only a cancellation, and not a deadline.
		ctx, cancel := context.WithCancel(context.Background())
		time.AfterFunc(d.timeout+deliveryWindow, cancel)
		d.current, d.opened = ctx, time.Now()
	}
	return d.current
}

// deliveryError translates the cancellation by a deliveryTimer into the client's own error for a timeout.
func (rec *record) deliveryError(err error) error {
	if rec.from.delivery != nil && errors.Is(err, context.Canceled) {
		return kgo.ErrRecordTimeout
	}
	return err
}
