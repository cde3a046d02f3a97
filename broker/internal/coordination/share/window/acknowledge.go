package window

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// AckType is a consumer's verdict on a record. The values are the protocol's.
type AckType = int8

// The acknowledgement types.
const (
	Gap     AckType = 0 // the offset has no record
	Accept  AckType = 1
	Release AckType = 2
	Reject  AckType = 3
	Renew   AckType = 4 // KIP-1222
)

// Ack acknowledges the offsets First to Last, inclusive, with one type for all or one for each.
type Ack struct {
	First, Last batch.Offset
	Types       []AckType
}

var (
	// ErrInvalidAck reports an acknowledgement that is malformed, or is for offsets that were never delivered.
	ErrInvalidAck = errors.New("invalid acknowledgement")
	// ErrRecordState reports an acknowledgement of a record that the member has not acquired, or whose lock has expired.
	ErrRecordState = errors.New("the record cannot be acknowledged")
)

// Acknowledge applies all of acks, or none if it returns an error (S8). Offsets below Start are ignored, so that a
// retry succeeds. renews tells whether the request declared renewals. Errors: ErrInvalidAck, ErrRecordState.
func (w *Window) Acknowledge(owner Owner, acks []Ack, renews bool, now time.Time, p *Policy) error {
	ranges, types, err := flatten(acks, renews, p)
	if err != nil {
		return err
	}
	if n := len(ranges); n > 0 && ranges[n-1].Next > w.End() {
		return fmt.Errorf("%w: offset %d was never delivered", ErrInvalidAck, ranges[n-1].Next-1)
	}
	for _, x := range ranges {
		for _, r := range w.runs[w.search(x.First):] {
			if r.First >= x.Next {
				break
			}
			if r.Owner != owner {
				return fmt.Errorf("%w: this member does not hold the lock of offset %d; it may have expired",
					ErrRecordState, max(r.First, x.First))
			}
		}
	}
	w.rewrite(ranges, func(r *Run, i int) {
		w.Events.Acknowledged[types[i]] += r.Len()
		switch types[i] {
		case Renew:
			r.Due = now.Add(p.LockDuration)
			w.lockChanged()
		case Release:
			w.release(r, p, now.Add(p.backoff(r, now)), now)
		case Reject:
			w.reject(r, p, Rejected)
		default:
			r.finish()
			w.version++
		}
	})
	return nil
}

// flatten validates acks, and returns ascending ranges with one type each.
func flatten(acks []Ack, renews bool, p *Policy) (ranges []Range, types []AckType, err error) {
	var refusal error // reported only if the request is well-formed
	for i, a := range acks {
		switch {
		case a.First < 0 || a.First > a.Last || a.Last == math.MaxInt64:
			return nil, nil, fmt.Errorf("%w: offsets %d to %d", ErrInvalidAck, a.First, a.Last)
		case i > 0 && a.First < acks[i-1].Last:
			return nil, nil, fmt.Errorf("%w: the ranges are not ascending at offset %d", ErrInvalidAck, a.First)
		case len(a.Types) != 1 && int64(len(a.Types)) != int64(a.Last-a.First)+1:
			return nil, nil, fmt.Errorf("%w: %d types for offsets %d to %d", ErrInvalidAck, len(a.Types), a.First, a.Last)
		case i > 0 && a.First == acks[i-1].Last:
			refusal = fmt.Errorf("%w: offset %d is acknowledged twice", ErrRecordState, a.First)
		}
		for j, t := range a.Types {
			switch {
			case t < Gap || t > Renew:
				return nil, nil, fmt.Errorf("%w: unknown type %d", ErrInvalidAck, t)
			case t == Renew && !renews:
				return nil, nil, fmt.Errorf("%w: a renewal requires IsRenewAck", ErrInvalidAck)
			case t == Renew && !p.Renewal:
				refusal = errNoRenewal
			}
			r := Range{a.First + batch.Offset(j), a.First + batch.Offset(j) + 1}
			if len(a.Types) == 1 {
				r.Next = a.Last + 1
			}
			if n := len(ranges); n > 0 && types[n-1] == t && ranges[n-1].Next == r.First {
				ranges[n-1].Next = r.Next
			} else if len(ranges) < maxAckRanges {
				ranges, types = append(ranges, r), append(types, t)
			} else {
				return nil, nil, fmt.Errorf("%w: more than %d ranges", ErrInvalidAck, maxAckRanges)
			}
		}
	}
	return ranges, types, refusal
}

// maxAckRanges is more than a member can hold locks.
const maxAckRanges = 4 * MaxOvershoot

var errNoRenewal = fmt.Errorf("%w: the group has share.renew.acknowledge.enable=false", ErrRecordState)
