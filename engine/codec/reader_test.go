package codec

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/klauspost/compress/s2"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
)

// readAll puts a Reader's pieces together.
func readAll(r *Reader, c batch.Codec, packed []byte, limit int) ([]byte, error) {
	out := []byte{}
	if err := r.Reset(c, packed, limit); err != nil {
		return nil, err
	}
	for {
		piece, err := r.Next()
		if errors.Is(err, io.EOF) {
			return out, nil
		}
		if err != nil {
			return nil, err
		}
		out = append(out, piece...)
	}
}

// A reused Reader returns what Decode returns, and enforces the same limit.
func TestReaderAgreesWithDecode(t *testing.T) {
	var r Reader
	for _, c := range codecs {
		for i, plain := range payloads() {
			for _, packed := range [][]byte{encode(t, c, plain), oracleEncode(t, c, plain)} {
				if got, err := readAll(&r, c, packed, len(plain)); err != nil || !bytes.Equal(got, plain) {
					t.Fatalf("codec %d payload %d: %d of %d bytes, %v", c, i, len(got), len(plain), err)
				}
				if len(plain) > 0 {
					if got, err := readAll(&r, c, packed, len(plain)-1); !errors.Is(err, ErrTooLarge) {
						t.Fatalf("codec %d payload %d, limit one short: %d bytes, %v", c, i, len(got), err)
					}
				}
				if n := len(packed); c != batch.None && n > 0 {
					if got, err := readAll(&r, c, packed[:n-1], len(plain)); err == nil {
						t.Fatalf("codec %d payload %d, truncated: %d bytes", c, i, len(got))
					}
				}
			}
		}
	}
}

// A decompression bomb uses no more memory than BufferSize and the limit allow.
func TestReaderMemoryIsBounded(t *testing.T) {
	zeros := make([]byte, 64<<20)
	const limit = 1 << 20
	for name, in := range map[string]struct {
		c      batch.Codec
		packed []byte
	}{
		"gzip":          {batch.Gzip, encode(t, batch.Gzip, zeros)},
		"snappy block":  {batch.Snappy, s2.EncodeSnappy(nil, zeros)},
		"snappy stream": {batch.Snappy, encode(t, batch.Snappy, zeros)},
		"lz4":           {batch.LZ4, encode(t, batch.LZ4, zeros)},
		"lz4 4 MiB":     {batch.LZ4, oracleEncode(t, batch.LZ4, zeros)},
		"zstd":          {batch.Zstd, encode(t, batch.Zstd, zeros)},
		"zstd no size":  {batch.Zstd, bytes.Repeat(encode(t, batch.Zstd, zeros[:100_000]), 1000)},
	} {
		var r Reader
		if n := allocated(func() {
			err := r.Reset(in.c, in.packed, limit)
			for err == nil {
				_, err = r.Next()
			}
			if !errors.Is(err, ErrTooLarge) {
				t.Errorf("%s: %v", name, err)
			}
		}); cap(r.buf) > r.BufferSize()+8192 || r.BufferSize() > limit+zstdSlack || n > limit+Overhead {
			t.Errorf("%s: BufferSize %d, buffer of %d bytes, %d allocated", name, r.BufferSize(), cap(r.buf), n)
		}
		r.Free(0)
		if r.buf != nil {
			t.Errorf("%s: Free keeps %d bytes", name, cap(r.buf))
		}
	}
}

func TestReaderAllocatesNothing(t *testing.T) {
	plain := payloads()[len(payloads())-1]
	var r Reader
	for _, c := range codecs {
		packed := encode(t, c, plain)
		bound := 0.0
		if c == batch.Gzip || testenv.Race { // as in TestSteadyStateAllocates
			bound = 100
		}
		if n := testing.AllocsPerRun(50, func() {
			if err := r.Reset(c, packed, len(plain)); err != nil {
				t.Fatal(err)
			}
			for {
				if _, err := r.Next(); err == io.EOF {
					return
				} else if err != nil {
					t.Fatal(err)
				}
			}
		}); n > bound {
			t.Errorf("codec %d: %v allocations", c, n)
		}
	}
}

// FuzzReader: whatever the bytes, a Reader and Decode agree.
func FuzzReader(f *testing.F) {
	for _, c := range codecs {
		f.Add(encode(f, c, payloads()[4]), byte(c), 1<<16)
		f.Add(oracleEncode(f, c, payloads()[4]), byte(c), 50)
	}
	var r Reader
	f.Fuzz(func(t *testing.T, in []byte, c byte, limit int) {
		limit = int(uint(limit) % (1 << 20))
		want, err := Decode(nil, batch.Codec(c%8), in, limit)
		got, err2 := readAll(&r, batch.Codec(c%8), in, limit)
		if !bytes.Equal(got, want) || (err == nil) != (err2 == nil) {
			t.Fatalf("Decode: %d bytes, %v\nReader: %d bytes, %v", len(want), err, len(got), err2)
		}
	})
}

// gzip(1) and Java's GZIPInputStream skip trailing zeros.
func TestZerosAfterGzip(t *testing.T) {
	one := encode(t, batch.Gzip, []byte("one"))
	padded := append(bytes.Clone(one), make([]byte, 300)...)
	var r Reader
	for limit, want := range map[int]error{2: ErrTooLarge, 3: nil, 4: nil} {
		got, err := Decode(nil, batch.Gzip, padded, limit)
		if !errors.Is(err, want) || want == nil && string(got) != "one" {
			t.Errorf("Decode, limit %d: %q, %v", limit, got, err)
		}
		if got, err = readAll(&r, batch.Gzip, padded, limit); !errors.Is(err, want) || want == nil && string(got) != "one" {
			t.Errorf("Reader, limit %d: %q, %v", limit, got, err)
		}
	}
	for name, in := range map[string][]byte{"trailing junk": append(bytes.Clone(one), "ju\x00\x00"...),
		"only zeros": make([]byte, 30), "a member after zeros": append(bytes.Clone(padded), one...)} {
		if got, err := Decode(nil, batch.Gzip, in, 1<<20); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}
