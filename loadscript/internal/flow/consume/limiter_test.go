package consume

import (
	"testing"
	"time"
)

// The limiter keeps its rate, makes up for short delays, and does not save up idle time.
func TestLimiter(t *testing.T) {
	t.Parallel()
	l := limiter{every: float64(time.Second) / 1000}
	now, taken := time.Duration(0), 0
	for now < 10*time.Second {
		if wait := l.reserve(now); wait > 0 {
			now += wait
		}
		taken++
		if taken%100 == 0 {
			now += 7 * time.Millisecond // the consumer was delayed
		}
	}
	if taken < 9_990 || taken > 10_010+int(limiterBurst/time.Millisecond) {
		t.Errorf("%d records in 10 s, want 10,000", taken)
	}
	now += time.Hour
	burst := 0
	for l.reserve(now) <= 0 {
		burst++
	}
	if want := int(limiterBurst / time.Millisecond); burst < want || burst > want+2 {
		t.Errorf("%d records at once after an idle hour, want %d", burst, want)
	}
}
