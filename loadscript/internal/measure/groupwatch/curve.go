package groupwatch

import (
	"sort"
	"time"
)

const (
	// pointSpacing is the time within which commits share a point.
	pointSpacing = 500 * time.Millisecond
	// maxPoints is enough for a day. A longer curve loses every other point.
	maxPoints = 1 << 18
)

// Point says how many records a group had consumed at a time.
type Point struct {
	At      time.Duration `json:"at_ns"`
	Records int64         `json:"records"`
}

// Curve is a group's progress in time order. It spreads each commit's records over the time since the commit before, so
// that a rate does not depend on where the commits fall.
type Curve []Point

func (c Curve) add(p Point) Curve {
	n := len(c)
	if n > 1 && c[n-1].Records > c[n-2].Records && p.At-c[n-2].At <= pointSpacing {
		c = c[:n-1]
	} else if n >= maxPoints {
		for i := range n / 2 {
			c[i] = c[2*i]
		}
		c = c[:n/2]
	}
	return append(c, p)
}

// lastRate returns the records per second between the last two points, or 0.
func (c Curve) lastRate() float64 {
	n := len(c)
	if n < 2 || c[n-1].At <= c[n-2].At {
		return 0
	}
	return float64(c[n-1].Records-c[n-2].Records) / (c[n-1].At - c[n-2].At).Seconds()
}

// Between returns how many records the group consumed between two times.
func (c Curve) Between(from, to time.Duration) int64 { return c.at(to) - c.at(from) }

func (c Curve) at(t time.Duration) int64 {
	i := sort.Search(len(c), func(i int) bool { return c[i].At > t })
	switch i {
	case 0:
		return 0
	case len(c):
		return c[i-1].Records
	}
	a, b := c[i-1], c[i]
	return a.Records + int64(float64(b.Records-a.Records)*float64(t-a.At)/float64(b.At-a.At)+0.5)
}
