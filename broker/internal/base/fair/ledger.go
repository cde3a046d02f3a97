// Package fair keeps one user from locking the others out of a shared pool. A holder is a principal, or the address of
// a client that has not authenticated. Below the pool's limit no rule applies, so a single holder may use all of it.
// At the limit one of two rules does:
//
//	Admits      for what cannot be taken back: a reserve beyond the limit admits the smaller holders
//	Displaces   for what a client recovers from losing, or whose limit is a setting: the largest holder gives way
//
// # Invariants
//
//	F1  Whatever fits the limit is admitted.
//	F2  No holder is admitted beyond the limit, and the total stays within a quarter above it, rounded up.
//	F3  A holder that has displaced another cannot be displaced by it in turn.
package fair

// Ledger counts what each holder has of one pool. The zero value is empty. It is not safe for concurrent use.
type Ledger struct {
	held map[string]int64
	used int64
}

// Add counts n more for a holder, or less if n is negative.
func (l *Ledger) Add(holder string, n int64) {
	if l.held == nil {
		l.held = map[string]int64{}
	}
	l.used += n
	if l.held[holder] += n; l.held[holder] == 0 {
		delete(l.held, holder)
	}
}

// Used returns the total.
func (l *Ledger) Used() int64 { return l.used }

// Held returns what a holder has.
func (l *Ledger) Held(holder string) int64 { return l.held[holder] }

// Holders returns how many holders have anything.
func (l *Ledger) Holders() int { return len(l.held) }

// Largest returns the holder that has the most, and how much. It visits every holder.
func (l *Ledger) Largest() (holder string, held int64) {
	for h, n := range l.held {
		if n > held || n == held && h < holder {
			holder, held = h, n
		}
	}
	return holder, held
}

// reserveDivisor makes the reserve a quarter of the limit.
const reserveDivisor = 4

// Admits reports whether a holder may take n more of a pool with that limit. Beyond the limit, a holder may have four
// times what remains of the reserve, as with the dynamic thresholds of a switch's shared buffer. So beside a holder of
// the whole limit, the next gets a fifth of it, and the one after that a twenty-fifth.
func (l *Ledger) Admits(holder string, n, limit int64) bool {
	return Admits(l.held[holder], l.used, n, limit)
}

// Admits is Ledger.Admits for a pool whose total is counted elsewhere. held is what the holder has.
func Admits(held, used, n, limit int64) bool {
	over := used + n - limit
	return over <= 0 || held+n+reserveDivisor*(over-1) < limit
}

// Displaces returns the holder that must give way so that another can take n more of a full pool. That is the largest,
// if it has more than a quarter of the pool, and more than twice what the other would have.
func (l *Ledger) Displaces(holder string, n int64) (largest string, ok bool) {
	least := max(l.used/4, 2*(l.held[holder]+n))
	if least >= l.used-l.held[holder] { // the usual case of the largest holder asking for more
		return "", false
	}
	largest, held := l.Largest()
	return largest, held > least
}
