package steady

import (
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
	"time"
)

// State is what a Clock keeps across restarts. Its file is one line of text, replaced atomically:
//
//	TIME JUMP WAIT [AT BY]... [AT -BY] CRC
//
// TIME and AT are in Unix milliseconds, the other numbers in milliseconds, and CRC is the CRC-32C of the rest, in
// hexadecimal. Each pair is a SlowPeriod, with a minus sign unless it is Stamped. Format 5 has no pairs, and
// takes a file with one for missing.
type State struct {
	Time time.Time     // the time without the jumps that are not accepted
	Jump time.Duration // the oldest of those jumps, or 0
	Wait time.Duration // the time that is left until it is accepted, less any later jumps
	Slow []SlowPeriod
}

// MaxStateBytes bounds the file.
const MaxStateBytes = 512

// Encode returns the file's content.
func (s State) Encode() []byte {
	b := fmt.Appendf(nil, "%d %d %d", s.Time.UnixMilli(), s.Jump.Milliseconds(), s.Wait.Milliseconds())
	for _, p := range s.Slow {
		if p.Stamped {
			b = fmt.Appendf(b, " %d %d", p.At.UnixMilli(), p.By.Milliseconds())
		} else if p.By >= time.Millisecond {
			b = fmt.Appendf(b, " %d %d", p.At.UnixMilli(), -p.By.Milliseconds())
		}
	}
	return fmt.Appendf(b, " %08x\n", crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// ParseState decodes what Encode wrote, and reports whether b is that.
func ParseState(b []byte) (s State, ok bool) {
	fields := strings.Fields(string(b))
	if len(fields) < 4 || len(fields) > 6+2*maxStampedPeriods {
		return s, false
	}
	next := func() int64 {
		n, _ := strconv.ParseInt(fields[0], 10, 64) // the comparison below fails for anything else
		fields = fields[1:]
		return n
	}
	millis := func() time.Duration { return time.Duration(next()) * time.Millisecond }
	s = State{Time: time.UnixMilli(next()), Jump: millis(), Wait: millis()}
	for len(fields) > 2 {
		at, by := time.UnixMilli(next()), millis()
		s.Slow = slowPeriods(s.Slow).with(SlowPeriod{at, by.Abs(), by >= 0})
	}
	return s, string(s.Encode()) == string(b)
}
