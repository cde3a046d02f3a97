package fair

import "iter"

// Use describes one item of a pool, such as a connection.
type Use struct {
	Holder string
	Active int64 // when it was last used, by any clock
	Exempt bool  // it is never displaced
}

// Victim returns the item that must give way so that a holder can take one more of a full pool: the longest idle one of the holder
// that Ledger.Displaces names.
func Victim[T any](l *Ledger, holder string, items iter.Seq[T], describe func(T) Use) (victim T, found bool) {
	largest, ok := l.Displaces(holder, 1)
	if !ok {
		return victim, false
	}
	var oldest int64
	for item := range items {
		if u := describe(item); u.Holder == largest && !u.Exempt && (!found || u.Active < oldest) {
			victim, oldest, found = item, u.Active, true
		}
	}
	return victim, found
}
