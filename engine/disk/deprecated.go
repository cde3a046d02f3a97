package disk

// NoRoom is the former name of IsFull.
//
// Deprecated: use IsFull.
func NoRoom(err error) bool { return IsFull(err) }

// NoMeans is the former name of IsResourceExhausted.
//
// Deprecated: use IsResourceExhausted.
func NoMeans(err error) bool { return IsResourceExhausted(err) }

// Struck is the former name of Counts.
//
// Deprecated: use Counts.
func (p *Failpoints) Struck() (slowed, refused int64) { return p.Counts() }
