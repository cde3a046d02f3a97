package volume

import (
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
	"time"
)

// ClockState is what the clock for retention keeps across restarts. Its file is one line of text, replaced atomically:
//
//	TIME JUMP WAIT [AT BY]... [AT -BY] CRC
//
// TIME and AT are in Unix milliseconds, the other numbers in milliseconds, and CRC is the CRC-32C of the rest, in
// hexadecimal. The last pair is Lag. Format 5 has no pairs, and takes a file with one for missing.
type ClockState struct {
	Time time.Time     // the time without the jumps that are not accepted
	Jump time.Duration // the oldest of those jumps, or 0
	Wait time.Duration // the time that is left until it is accepted, less any later jumps

	Corrections []Correction
	Lag         Correction // the last reading of the wall clock while it was behind, and the most by which it was
}

// MaxClockStateBytes bounds the file.
const MaxClockStateBytes = 512

// Encode returns the file's content.
func (s ClockState) Encode() []byte {
	b := fmt.Appendf(nil, "%d %d %d", s.Time.UnixMilli(), s.Jump.Milliseconds(), s.Wait.Milliseconds())
	for _, x := range s.Corrections {
		b = fmt.Appendf(b, " %d %d", x.At.UnixMilli(), x.By.Milliseconds())
	}
	if s.Lag.By >= time.Millisecond {
		b = fmt.Appendf(b, " %d %d", s.Lag.At.UnixMilli(), -s.Lag.By.Milliseconds())
	}
	return fmt.Appendf(b, " %08x\n", crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// ParseClockState decodes what Encode wrote, and reports whether b is that.
func ParseClockState(b []byte) (s ClockState, ok bool) {
	fields := strings.Fields(string(b))
	if len(fields) < 4 || len(fields) > 6+2*maxCorrections {
		return s, false
	}
	next := func() int64 {
		n, _ := strconv.ParseInt(fields[0], 10, 64) // the comparison below fails for anything else
		fields = fields[1:]
		return n
	}
	millis := func() time.Duration { return time.Duration(next()) * time.Millisecond }
	s = ClockState{Time: time.UnixMilli(next()), Jump: millis(), Wait: millis()}
	for len(fields) > 2 {
		if x := (Correction{time.UnixMilli(next()), millis()}); x.By < 0 {
			s.Lag = Correction{x.At, -x.By}
		} else {
			s.Corrections = append(s.Corrections, x)
		}
	}
	return s, string(s.Encode()) == string(b)
}
