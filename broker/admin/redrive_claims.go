package admin

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/internal/sleep"
)

// Redrives take turns through the receipt topic, which needs no further permission. Before it produces a chunk of jobs, a
// redrive appends a claim and reads the topic up to it. Every reader derives the same holder from the order of the
// records. The chunk's receipt ends the claim. Transactions could not do this: a share group reads aborted jobs by default.
const (
	minClaimWork = 45 * time.Second // for producing a chunk, unless the client's timeout is longer
	claimGrace   = 15 * time.Second // for the requests in flight after that, and for the receipt
	claimPoll    = 250 * time.Millisecond
)

// claim is the right to produce jobs. The zero value means that no redrive has it.
type claim struct {
	id      string
	expires time.Time // by this process's clock
}

// observe applies a record of the receipt topic, which was written at one time and is read at another.
func (c *claim) observe(x receipt, written, now time.Time) {
	switch {
	case x.Claim != "" && (c.id == "" || c.id == x.Ends): // written only lets a redrive skip the wait for an old claim
		left := time.Duration(x.Seconds) * time.Second
		*c = claim{x.Claim, now.Add(min(left, written.Add(left+maxClockSkew).Sub(now)))}
	case x.Claim == "" && c.id == x.Ends:
		*c = claim{}
	}
}

// claim waits until this redrive holds the claim, and has read all earlier receipts. It returns the time by which the
// jobs must be produced. The caller must then write a receipt. waiting is called while another redrive holds the claim.
func (r *receipts) claim(ctx context.Context, group string, waiting func(atMost time.Duration)) (deadline time.Time, err error) {
	if err := r.create(ctx); err != nil {
		return deadline, err
	}
	work := max(r.c.o.Timeout, minClaimWork)
	for {
		if left := time.Until(r.holder.expires); r.holder.id != r.own && left > 0 {
			waiting(left)
			_ = sleep.For(ctx, claimPoll)
		} else {
			r.own, deadline = rand.Text(), time.Now().Add(work)
			x := receipt{Group: group, Claim: r.own, Seconds: int32((work + claimGrace).Seconds()), Ends: r.holder.id}
			err = r.append(context.WithoutCancel(ctx), x) // an abandoned claim would block the next redrive
			if err != nil {
				return deadline, err
			}
		}
		if err := r.read(ctx); err != nil {
			if !deadline.IsZero() {
				_ = r.write(context.WithoutCancel(ctx), group, nil, false) // otherwise a claim that it has won expires
			}
			if r.holder.id != "" && r.holder.id != r.own && errors.Is(ctx.Err(), context.DeadlineExceeded) {
				err = fmt.Errorf("another redrive is running, or was killed; try again in %v", work+claimGrace+maxClockSkew)
			}
			return deadline, err
		}
		if !deadline.IsZero() && r.holder.id == r.own {
			return deadline, nil
		}
	}
}
