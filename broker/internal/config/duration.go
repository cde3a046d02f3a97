package config

import "time"

// Forever is the longest duration that a setting yields. No record or process gets that old, and it can be doubled or
// added to the current time without overflow.
const Forever = 100 * 365 * 24 * time.Hour

// Duration converts a setting's value of n units, and saturates at Forever. Kafka's settings also express that as a
// negative number.
func Duration(n int64, unit time.Duration) time.Duration {
	if n < 0 || n > int64(Forever/unit) {
		return Forever
	}
	return time.Duration(n) * unit
}

// Millis is Duration for milliseconds.
func Millis(n int64) time.Duration { return Duration(n, time.Millisecond) }
