package volume

import (
	"fmt"
	"hash/crc32"
	"time"
)

// ClockState is what the clock for retention keeps across restarts. Its file is one line of text, replaced atomically:
//
//	TIME JUMP WAIT CRC
//
// TIME is in Unix milliseconds, JUMP and WAIT are in milliseconds, and CRC is the CRC-32C of the three, in hexadecimal.
type ClockState struct {
	Time time.Time     // the time without the jumps that are not accepted
	Jump time.Duration // the oldest of those jumps, or 0
	Wait time.Duration // the running time that is left until it is accepted
}

// MaxClockStateBytes bounds the file.
const MaxClockStateBytes = 128

// Encode returns the file's content.
func (s ClockState) Encode() []byte {
	b := fmt.Appendf(nil, "%d %d %d", s.Time.UnixMilli(), s.Jump.Milliseconds(), s.Wait.Milliseconds())
	return fmt.Appendf(b, " %08x\n", crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// ParseClockState decodes what Encode wrote, and reports whether b is that.
func ParseClockState(b []byte) (s ClockState, ok bool) {
	var at int64
	if _, err := fmt.Sscanf(string(b), "%d %d %d", &at, &s.Jump, &s.Wait); err != nil {
		return ClockState{}, false
	}
	s = ClockState{Time: time.UnixMilli(at), Jump: s.Jump * time.Millisecond, Wait: s.Wait * time.Millisecond}
	return s, string(s.Encode()) == string(b)
}
