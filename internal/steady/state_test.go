package steady

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
	"time"
)

const clockStateLine = "1800000000123 -7200000 86400000 288efa53\n"

func TestClockState(t *testing.T) {
	want := State{Time: time.UnixMilli(1800000000123), Jump: -2 * time.Hour, Wait: day}
	if got, ok := ParseState([]byte(clockStateLine)); !ok || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %t from %q", got, ok, want.Encode())
	}
	want.Slow = slices.Repeat([]SlowPeriod{{time.UnixMilli(-1800000000123), 200 * year, true}}, maxStampedPeriods+1)
	want.Slow[maxStampedPeriods].Stamped = false
	if got, ok := ParseState(want.Encode()); !ok || !reflect.DeepEqual(got, want) || len(want.Encode()) > MaxStateBytes {
		t.Fatalf("got %+v, %t from %q", got, ok, want.Encode())
	}
	for bit := range 8 * len(clockStateLine) {
		b := []byte(clockStateLine)
		b[bit/8] ^= 1 << (bit % 8)
		if _, ok := ParseState(b); ok {
			t.Errorf("accepted %q", b)
		}
	}
}

func FuzzClockState(f *testing.F) {
	f.Add([]byte(clockStateLine))
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, ok := ParseState(b); ok && (!bytes.Equal(s.Encode(), b) || len(b) > MaxStateBytes) {
			t.Errorf("accepted %q as %+v", b, s)
		}
	})
}
