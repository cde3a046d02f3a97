//go:build !linux

package pace

// Fine is a plain Wall, because only Linux has timerfd. Records are sent up to a millisecond later, which shows in
// produce.delay.
type Fine struct{ *Wall }

// NewFine returns a clock that shows the same time as wall.
func NewFine(wall *Wall) (*Fine, error) { return &Fine{wall}, nil }

// Close does nothing.
func (*Fine) Close() error { return nil }
