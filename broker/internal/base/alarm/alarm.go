// Package alarm is a timer for waits that nearly always end before their timeout.
//
// Starting or moving a runtime timer can wake another thread. So an Alarm is never postponed, and keeps running between
// waits. It may therefore fire early, and its user then checks the time and sets it again.
package alarm

import (
	"math"
	"time"
)

// Alarm calls a function no later than it was asked to.
type Alarm struct {
	timer *time.Timer
	at    time.Time // when timer fires
}

// New returns an Alarm that is not set. It calls wake on another goroutine.
func New(wake func()) *Alarm {
	a := &Alarm{timer: time.AfterFunc(math.MaxInt64, wake)}
	a.timer.Stop()
	return a
}

// Set makes the Alarm fire between now and at. The caller must have read now after it consumed the last wake-up. Calls
// must not be concurrent.
func (a *Alarm) Set(now, at time.Time) {
	if at.Before(a.at) || !now.Before(a.at) {
		a.at = at
		a.timer.Reset(at.Sub(now))
	}
}

// Stop releases the timer of an Alarm that is no longer needed. Any goroutine may call it.
func (a *Alarm) Stop() { a.timer.Stop() }
