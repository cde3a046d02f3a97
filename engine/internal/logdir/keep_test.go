package logdir

import (
	"bytes"
	"testing"
)

func FuzzParseKeep(f *testing.F) {
	k := Keep{Log: "orders-0", State: 1, Replaced: true, Committed: 1100, Epoch: 7, Unconfirmed: 1150, LastEpoch: 8, Required: 1200}
	if got, err := ParseKeep(k.Encode()); got != k || err != nil {
		f.Fatalf("%+v, %v", got, err)
	}
	f.Add(k.Encode())
	f.Add(k.Encode()[:keepHeaderSize])
	f.Fuzz(func(t *testing.T, b []byte) {
		if k, err := ParseKeep(b); err == nil && !bytes.Equal(k.Encode(), b) {
			t.Errorf("%+v is encoded as %x", k, k.Encode())
		}
	})
}
