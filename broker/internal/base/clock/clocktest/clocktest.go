// Package clocktest has clocks for tests.
package clocktest

import (
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
)

// Jumped returns a clock that shows now, and measures ages by trusted, as during the wait after a jump.
func Jumped(now, trusted func() time.Time) clock.Clock { return jumped{now, trusted} }

type jumped struct {
	clock.Func
	trusted clock.Func
}

func (j jumped) Age(stamp time.Time) time.Duration { return j.trusted.Age(stamp) }
