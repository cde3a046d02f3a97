package logstate

import (
	"bytes"
	"errors"
	"testing"

	"github.com/streambus/streambus/engine/internal/epochs"
)

func sampleBody() (body, []byte) {
	r := body{Point: Point{
		Log: 7, Truncations: 2, Segment: 100, Position: 5000, Next: 150, LastPos: 4900, LastCRC: 0xdeadbeef},
		epochs: []epochs.Entry{{Epoch: 1, Start: 0}, {Epoch: 5, Start: 120}}, rest: []byte("index and producers"),
	}
	b := append(r.append(nil), r.rest...)
	putCRC(b)
	return r, b
}

func TestEveryFlipIsFound(t *testing.T) {
	_, good := sampleBody()
	for i := range good {
		for bit := range 8 {
			bad := bytes.Clone(good)
			bad[i] ^= 1 << bit
			if _, err := parseBody(bad); !errors.Is(err, ErrCorrupt) {
				t.Errorf("byte %d bit %d: %v", i, bit, err)
			}
		}
	}
	for n := range good {
		if _, err := parseBody(good[:n]); !errors.Is(err, ErrCorrupt) {
			t.Errorf("truncated to %d bytes: %v", n, err)
		}
	}
}

func FuzzParseBody(f *testing.F) {
	_, good := sampleBody()
	f.Add(good)
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) >= header { // let the fuzzer past the CRC
			b = bytes.Clone(b)
			copy(b, magic)
			putCRC(b)
		}
		r, err := parseBody(b)
		if err != nil {
			return
		}
		again := append(r.append(nil), r.rest...)
		putCRC(again)
		if !bytes.Equal(again, b) {
			t.Error("round trip changed the snapshot")
		}
	})
}
