package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"
)

// chunker yields pieces of one size, and occasionally an empty one. It overwrites the previous piece, as a decoder's
// window does.
type chunker struct {
	rest   []byte
	size   int
	window []byte
	turn   int
	err    error // at the end, in place of io.EOF
}

func (c *chunker) Next() ([]byte, error) {
	clear(c.window)
	c.turn++
	if c.turn%3 == 0 {
		return nil, nil
	}
	if len(c.rest) == 0 {
		if c.err != nil {
			return nil, c.err
		}
		return nil, io.EOF
	}
	n := min(c.size, len(c.rest))
	c.window = append(c.window[:0], c.rest[:n]...)
	c.rest = c.rest[n:]
	return c.window, nil
}

// walk returns everything that a Scanner reports about a batch.
func walk(b Batch, p Pieces) (string, error) {
	var out []byte
	s := b.Scan(p)
	for s.Next() {
		out = fmt.Appendln(out, s.Index, s.Timestamp, s.HasKey)
	}
	if s.Next() {
		return "", errors.New("Next returned true after the end")
	}
	return string(out), s.Err()
}

// mixed returns a batch whose records vary in every field that a Scanner skips.
func mixed() Batch {
	var b Builder
	for i, size := range []int{0, 1, 63, 64, 300, 9000} {
		key := bytes.Repeat([]byte("k"), size)
		if i%2 == 1 {
			key = nil
		}
		b.Add(time.UnixMilli(int64(1_000_000-i*70_000)), key, bytes.Repeat([]byte("v"), size),
			slices.Repeat([]Header{{Key: []byte("h"), Value: nil}}, i)...)
	}
	return b.Batch()
}

func TestScanInPieces(t *testing.T) {
	b := mixed()
	want := "0 1000000 true\n1 930000 false\n2 860000 true\n3 790000 false\n4 720000 true\n5 650000 false\n"
	for _, size := range []int{1, 2, 3, 7, 64, 1000, len(b)} {
		if got, err := walk(b, &chunker{rest: b.Records(), size: size}); err != nil || got != want {
			t.Errorf("pieces of %d bytes: %v\n%s", size, err, got)
		}
	}
	if got, err := walk(b, nil); err != nil || got != want {
		t.Errorf("whole: %v\n%s", err, got)
	}
}

func TestScanReadsAllPieces(t *testing.T) {
	b := mixed()
	broken := errors.New("checksum is wrong")
	if _, err := walk(b, &chunker{rest: b.Records(), size: 100, err: broken}); !errors.Is(err, broken) {
		t.Errorf("after the last record: %v", err)
	}
	if _, err := walk(b, &chunker{rest: b.Records()[:500], size: 100, err: broken}); !errors.Is(err, broken) {
		t.Errorf("within a record: %v", err)
	}
	for name, records := range map[string][]byte{"truncated": b.Records()[:len(b.Records())-1],
		"a byte too many": append(bytes.Clone(b.Records()), 0), "none": nil} {
		if _, err := walk(b, &chunker{rest: records, size: 100}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestScanAllocatesNothing(t *testing.T) {
	b := mixed()
	c := &chunker{window: make([]byte, 0, 100), size: 100}
	if n := testing.AllocsPerRun(100, func() {
		c.rest = b.Records()
		s := b.Scan(c)
		for s.Next() {
		}
		if s.Err() != nil {
			t.Fatal(s.Err())
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// FuzzScan checks that the result does not depend on the piece size, and agrees with Each.
// paddedLength returns an empty record whose length takes width bytes.
func paddedLength(width int) []byte {
	record := []byte{0x80 | 12}
	for range width - 2 {
		record = append(record, 0x80)
	}
	return append(record, 0, 0, 0, 0, 1, 1, 0)
}

// Earlier releases have stored varints of up to ten bytes in 32-bit fields.
func TestOnlyAStrictScanRefusesLongVarints(t *testing.T) {
	for width := 2; width <= 10; width++ {
		for _, strict := range []bool{false, true} {
			s := build(1).Plain(nil, paddedLength(width)).Scan(nil)
			s.Strict = strict
			if got, want := s.Next(), !strict || width <= 5; got != want {
				t.Errorf("a length of %d bytes, strict: %t: parsed: %t", width, strict, got)
			}
		}
	}
}

func FuzzScan(f *testing.F) {
	f.Add([]byte(mixed().Records()), int32(6), 50)
	f.Add([]byte(build(3).Records()), int32(3), 1)
	f.Add(binary.AppendVarint(nil, 1<<40), int32(1), 1)
	f.Add(paddedLength(6), int32(1), 2)
	f.Fuzz(func(t *testing.T, records []byte, count int32, size int) {
		if count < 0 {
			return
		}
		b := Batch(append(make([]byte, HeaderSize), records...))
		binary.BigEndian.PutUint32(b[atCount:], uint32(count))
		binary.BigEndian.PutUint32(b[atLastOffsetDelta:], uint32(max(count-1, 0)))
		whole, err := walk(b, nil)
		pieces, err2 := walk(b, &chunker{rest: records, size: max(1, size%1000)})
		if whole != pieces || (err == nil) != (err2 == nil) {
			t.Fatalf("whole: %v\n%s\nin pieces: %v\n%s", err, whole, err2, pieces)
		}
		if err != nil {
			return
		}

		// A strict scan may refuse the records, but not depending on where the pieces end.
		strict := func(s Scanner) bool {
			s.Strict = true
			for s.Next() {
			}
			return s.Err() == nil
		}
		if whole, pieces := strict(b.Scan(nil)), strict(b.Scan(&chunker{rest: records, size: max(1, size%1000)})); whole != pieces {
			t.Fatalf("a strict scan accepts the whole: %t, and the pieces: %t", whole, pieces)
		}

		var each []byte
		i := 0
		if err := b.Each(func(r Record) bool { each = fmt.Appendln(each, i, r.Timestamp, r.Key != nil); i++; return true }); err != nil ||
			string(each) != whole {
			t.Fatalf("Each: %v\n%s\nScan:\n%s", err, each, whole)
		}
	})
}
