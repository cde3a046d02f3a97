package volume

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
	"time"
)

const clockStateLine = "1800000000123 -7200000 86400000 288efa53\n"

func TestClockState(t *testing.T) {
	want := ClockState{Time: time.UnixMilli(1800000000123), Jump: -2 * time.Hour, Wait: day}
	if got, ok := ParseClockState([]byte(clockStateLine)); !ok || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %t from %q", got, ok, want.Encode())
	}
	want.Corrections = slices.Repeat([]Correction{{time.UnixMilli(-1800000000123), 200 * year}}, maxCorrections)
	want.Lag = want.Corrections[0]
	if got, ok := ParseClockState(want.Encode()); !ok || !reflect.DeepEqual(got, want) || len(want.Encode()) > MaxClockStateBytes {
		t.Fatalf("got %+v, %t from %q", got, ok, want.Encode())
	}
	for bit := range 8 * len(clockStateLine) {
		b := []byte(clockStateLine)
		b[bit/8] ^= 1 << (bit % 8)
		if _, ok := ParseClockState(b); ok {
			t.Errorf("accepted %q", b)
		}
	}
}

func FuzzClockState(f *testing.F) {
	f.Add([]byte(clockStateLine))
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, ok := ParseClockState(b); ok && (!bytes.Equal(s.Encode(), b) || len(b) > MaxClockStateBytes) {
			t.Errorf("accepted %q as %+v", b, s)
		}
	})
}
