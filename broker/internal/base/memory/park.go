package memory

import (
	"cmp"
	"slices"

	"github.com/streambus/streambus/broker/internal/base/fair"
)

type leaseState uint8

const (
	running leaseState = iota
	parked
	givingWay
)

// Park says that the request waits for something that it can respond without, as a fetch does for records. The channel
// is signaled when other requests need its memory (M5). It is nil if the lease holds nothing shared. The
// caller must call Unpark before any other method. An account has one parked lease at a time, and l may be nil.
func (l *Lease) Park(holder string) <-chan struct{} {
	if l == nil || !l.Shared() {
		return nil
	}
	t := &l.account.pool.tiers[l.tier]
	t.mu.Lock()
	l.holder, l.state = holder, parked
	t.mu.Unlock()
	t.reclaim()
	return l.account.giveWay
}

// Unpark ends Park, and reports whether the request must respond now.
func (l *Lease) Unpark() (giveWay bool) {
	if l == nil || !l.Shared() {
		return false
	}
	t := &l.account.pool.tiers[l.tier]
	t.mu.Lock()
	defer t.mu.Unlock()
	giveWay, l.state = l.state == givingWay, running
	select {
	case <-l.account.giveWay:
	default:
	}
	return giveWay
}

// reclaim asks as many parked leases to give way as the waiting requests need: each time the largest lease of the
// holder that has parked the most.
func (t *tier) reclaim() {
	need := t.shortfall()
	if need <= 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var held fair.Ledger
	byHolder := map[string][]*Lease{}
	for l, bytes := range t.leases {
		if l.state == givingWay {
			need -= bytes
		} else if l.state == parked {
			held.Add(l.holder, bytes)
			byHolder[l.holder] = append(byHolder[l.holder], l)
		}
	}
	for need > 0 && held.Used() > 0 {
		holder, _ := held.Largest()
		own := byHolder[holder]
		l := slices.MaxFunc(own, func(a, b *Lease) int { return cmp.Compare(t.leases[a], t.leases[b]) })
		byHolder[holder] = slices.DeleteFunc(own, func(other *Lease) bool { return other == l })
		held.Add(holder, -t.leases[l])
		need, l.state = need-t.leases[l], givingWay
		select {
		case l.account.giveWay <- struct{}{}:
		default:
		}
	}
}
