package codec

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/pierrec/lz4/v4"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
)

// broker/clients compares strict decoding with Kafka's (TestIrregularBatches).

func TestStrictDecodingAcceptsWhatEncodersWrite(t *testing.T) {
	for _, c := range codecs {
		for i, plain := range payloads() {
			for _, packed := range [][]byte{encode(t, c, plain), oracleEncode(t, c, plain)} {
				got, irregular, err := DecodeStrict(nil, c, packed, len(plain))
				if err != nil || !bytes.Equal(got, plain) || (irregular && len(plain) > 0) {
					t.Errorf("codec %d, payload %d: %d of %d bytes, irregular: %t, %v", c, i, len(got), len(plain), irregular, err)
				}
			}
		}
	}
}

// Kafka accepts such a batch, but librdkafka cannot read it, so the broker must compress it anew.
func TestSecondGzipMemberIsIrregular(t *testing.T) {
	packed := append(encode(t, batch.Gzip, []byte("first, ")), encode(t, batch.Gzip, []byte("second"))...)
	got, irregular, err := DecodeStrict(nil, batch.Gzip, packed, 100)
	if err != nil || string(got) != "first, second" || !irregular {
		t.Errorf("got %q, irregular: %t, %v; want both members, and irregular", got, irregular, err)
	}
}

// Earlier releases have stored such batches.
func TestDecodeReadsWhatStrictDecodingDoesNot(t *testing.T) {
	plain := bytes.Repeat([]byte("a"), 1000)
	for name, in := range map[string]struct {
		codec  batch.Codec
		packed []byte
	}{
		"S2":                    {batch.Snappy, append([]byte("\xe8\x07\x00a"+"\x0d\x01"), bytes.Repeat([]byte("\x11\x00"), 124)...)},
		"a stream of version 0": {batch.Snappy, slices.Concat(encode(t, batch.Snappy, plain), xerialMagic, make([]byte, 8))},
		"two lz4 frames":        {batch.LZ4, append(encode(t, batch.LZ4, plain[:500]), encode(t, batch.LZ4, plain[500:])...)},
		"no last literals":      {batch.LZ4, []byte("\x04\x22\x4d\x18\x60\x40\x82\x08\x00\x00\x00\x1fa\x01\x00\xff\xff\xff\xd7\x00\x00\x00\x00")},
	} {
		if got, err := Decode(nil, in.codec, in.packed, 1000); err != nil || !bytes.Equal(got, plain) {
			t.Errorf("%s: Decode returns %d bytes, %v", name, len(got), err)
		}
		if got, _, _ := DecodeStrict(nil, in.codec, in.packed, 1000); bytes.Equal(got, plain) {
			t.Errorf("%s: DecodeStrict reads it", name)
		}
	}
}

// Strict decoding stays within its limits, is the same in pieces, and calls irregular whatever Decode reads differently.
func FuzzStrict(f *testing.F) {
	for _, c := range codecs {
		packed := encode(f, c, payloads()[4])
		f.Add(packed, byte(c), 1<<16)
		f.Add(append(bytes.Clone(packed), 0x82, 0), byte(c), 1<<16)
		f.Add(append(bytes.Clone(packed), packed...), byte(c), 1<<16)
		f.Add(oracleEncode(f, c, payloads()[4]), byte(c), 50)
	}
	var r Reader
	f.Fuzz(func(t *testing.T, in []byte, id byte, limit int) {
		c, limit := batch.Codec(id%5), int(uint(limit)%(1<<20))
		var want []byte
		var irregular bool
		var err error
		used := allocated(func() { want, irregular, err = DecodeStrict(nil, c, in, limit) })
		if len(want) > limit || used > uint64(MemoryFactor*limit+Overhead+2*len(in)) {
			t.Fatalf("limit %d: %d bytes, %d allocated", limit, len(want), used)
		}

		var got, piece []byte
		end := r.ResetStrict(c, in, limit)
		for end == nil {
			piece, end = r.Next()
			got = append(got, piece...)
		}
		if errors.Is(end, io.EOF) != (err == nil) || (err == nil && (!bytes.Equal(got, want) || r.Irregular() != irregular)) {
			t.Fatalf("DecodeStrict: %d bytes, %t, %v\nReader: %d bytes, %t, %v", len(want), irregular, err, len(got), r.Irregular(), end)
		}

		if err == nil && !irregular {
			if stored, err := Decode(nil, c, in, limit); err != nil || !bytes.Equal(stored, want) {
				t.Fatalf("Decode reads %d of %d bytes: %v", len(stored), len(want), err)
			}
		}
	})
}

// checkLZ4End checks that lz4MayEndEarly misses no block that a full parse refuses.
func checkLZ4End(t *testing.T, block []byte, slack int) {
	var plain [4096]byte
	n, err := lz4.UncompressBlock(block, plain[:])
	if err != nil || len(block) == 0 {
		return
	}
	if _, ok := lz4LastToken(block, n+slack); !ok && !lz4MayEndEarly(block, plain[:n], n+slack) {
		t.Fatalf("block %x, %d bytes below the largest size, is not parsed", block, slack)
	}
}

func TestEarlyEndOfAnLZ4BlockIsSuspected(t *testing.T) {
	rng := testenv.Rand(t)
	for range 20_000 {
		block := []byte("\x40abcd")
		for range 1 + rng.IntN(4) {
			// Complete the previous sequence with a match, and begin the next.
			literals := rng.IntN(15)
			block = append(block, byte(1+rng.IntN(4)), 0, byte(literals<<4))
			for range literals {
				block = append(block, byte(rng.IntN(256)))
			}
		}
		if rng.IntN(4) == 0 {
			block = append(block, 1, 0)
		}
		checkLZ4End(t, block, rng.IntN(16))
	}
}

func FuzzLZ4End(f *testing.F) {
	f.Add([]byte("\x1fa\x01\x00\xff\x07"), byte(0))
	f.Add([]byte("\x1fa\x01\x00\xff\x07\x20bc"), byte(40))
	f.Add([]byte("\x10a\x01\x00\x70bcdefgh"), byte(0))
	f.Fuzz(func(t *testing.T, block []byte, slack byte) { checkLZ4End(t, block, int(slack)) })
}
