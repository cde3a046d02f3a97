// Package loglimit limits the rate of log lines that a lasting fault or a retrying client would repeat. Its zero values are
// ready for concurrent use.
package loglimit

import (
	"sync"
	"time"
)

// Interval admits one line per interval.
type Interval struct {
	mu   sync.Mutex
	last time.Time
}

// Due reports whether the caller should log the line now.
func (l *Interval) Due(now time.Time, interval time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.last) < interval {
		return false
	}
	l.last = now
	return true
}

// Counter counts the occurrences of each kind of event in the current minute. It suits kinds that clients choose.
type Counter[K comparable] struct {
	mu     sync.Mutex
	minute int64
	times  map[K]int
}

// Add counts an occurrence. Once a minute has maxKinds kinds, further ones count as the zero kind, which bounds the memory.
func (c *Counter[K]) Add(now time.Time, kind K, maxKinds int) (countedAs K, times int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if minute := now.Unix() / 60; c.times == nil || minute != c.minute {
		c.minute, c.times = minute, map[K]int{}
	}
	if _, known := c.times[kind]; known || len(c.times) < maxKinds {
		countedAs = kind
	}
	c.times[countedAs]++
	return countedAs, c.times[countedAs]
}

// PowerOfTen selects the occurrences to log: the 1st, 10th, 100th and so on.
func PowerOfTen(times int) bool {
	for times > 1 && times%10 == 0 {
		times /= 10
	}
	return times == 1
}
