package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire/prim"
)

// allocLimit is W2.
func allocLimit(n int) uint64 { return 8*uint64(n) + 64<<10 }

// allocated returns how many bytes f allocates. Other goroutines of the test
// process may allocate meanwhile, so a surprising figure is measured again.
func allocated(limit uint64, f func()) (n uint64) {
	for range 4 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		f()
		runtime.ReadMemStats(&after)
		n = after.TotalAlloc - before.TotalAlloc
		if n <= limit {
			break
		}
	}
	return n
}

// maxSteps is the bound of W1: arrays nest at most four deep, and each level's count is backed by bytes.
func maxSteps(n int) int { return 4*n + 4*prim.MaxTags }

// decodeBounded decodes into a new message and fails the test if that exceeds the memory or step limit for the body's
// size.
func decodeBounded(t testing.TB, s side, k Key, version int16, body []byte) (m Message, err error) {
	t.Helper()
	limit := allocLimit(len(body))
	if n := allocated(limit, func() {
		m = s.ours(k)
		err = Decode(m, version, body)
	}); n > limit {
		t.Fatalf("%s: %d bytes allocated %d, limit %d (%v)\n%x", label(s, k, version), len(body), n, limit, err, clip(body))
	}
	checkSteps(t, s, k, version, body)
	return m, err
}

func checkSteps(t testing.TB, s side, k Key, version int16, body []byte) {
	t.Helper()
	if steps := countSteps(s, k, version, body); steps > maxSteps(len(body)) {
		t.Fatalf("%s: %d bytes took %d steps\n%x", label(s, k, version), len(body), steps, clip(body))
	}
}

// allBounded is decodeBounded for many small bodies. Measuring costs more than decoding, so it measures them together,
// and one by one only if the total exceeds the smallest body's limit.
func allBounded(t testing.TB, s side, k Key, version int16, bodies [][]byte) {
	t.Helper()
	limit := allocLimit(0)
	together := allocated(limit, func() {
		for _, body := range bodies {
			_ = Decode(s.ours(k), version, body)
		}
	})
	for _, body := range bodies {
		checkSteps(t, s, k, version, body)
		if together > limit {
			decodeBounded(t, s, k, version, body)
		}
	}
}

func countSteps(s side, k Key, version int16, body []byte) int {
	v := visitor{version: version, flexible: k.flexible(version), decoding: true, r: prim.NewReader(body)}
	s.ours(k).visit(&v)
	return v.r.Steps()
}

func clip(b []byte) []byte { return b[:min(len(b), 512)] }

// smallBody returns a random body that is short enough to mutate at every byte.
func smallBody(rng *rand.Rand, s side, k Key, version int16) []byte {
	for {
		if body := Append(nil, randomOurs(rng, s, k, version), version); len(body) < 160 {
			return body
		}
	}
}

// A body truncated at any byte is malformed and cheap to reject.
func TestTruncated(t *testing.T) {
	rng := testenv.Rand(t)
	forEach(func(s side, k Key, version int16) {
		body := smallBody(rng, s, k, version)
		bodies := [][]byte{append(slices.Clone(body), 0)}
		for n := range body {
			bodies = append(bodies, body[:n:n])
		}
		for _, b := range bodies {
			if err := Decode(s.ours(k), version, b); !errors.Is(err, ErrMalformed) {
				t.Fatalf("%s of %d bytes as %d: %v\n%x", label(s, k, version), len(body), len(b), err, body)
			}
		}
		for few := range slices.Chunk(bodies, 16) {
			allBounded(t, s, k, version, few)
		}
	})
}

// falseCounts holds extreme lengths and counts, in both encodings.
var falseCounts = []string{
	"\x7f\xff\xff\xff", "\xff\xff\xff\xff", "\x80\x00\x00\x00", "\x00\x01\x00\x00", "\x00\x00\x40\x00",
	"\x7f\xff", "\x80\x00",
	"\xff\xff\xff\xff\x0f", "\xff\xff\xff\xff\xff\xff", "\xff\xff\x7f", "\x80\x80\x02", "\xff\x01",
}

// A false count at any offset, followed by nothing or by many plausible bytes, stays within the memory and step limits.
func TestFalseCounts(t *testing.T) {
	testenv.Slow(t)
	rng := testenv.Rand(t)
	paddings := make([][]byte, 3)
	for i := range paddings {
		paddings[i] = make([]byte, 24<<10)
		for j := range paddings[i] {
			paddings[i][j] = byte(i) // 0: empty, 1: compact empty, 2: compact one byte
		}
	}
	forEach(func(s side, k Key, version int16) {
		body := smallBody(rng, s, k, version)
		for at := range body {
			var lying [][]byte
			for _, falseCount := range falseCounts {
				rest := body[min(at+len(falseCount), len(body)):]
				lying = append(lying, slices.Concat(body[:at], []byte(falseCount), rest))
			}
			allBounded(t, s, k, version, lying)
			if rng.IntN(12) == 0 { // these cost more
				falseCount := falseCounts[rng.IntN(len(falseCounts))]
				padding := paddings[rng.IntN(len(paddings))]
				decodeBounded(t, s, k, version, slices.Concat(body[:at], []byte(falseCount), padding))
			}
		}
	})
}

// Arrays of minimal elements have the largest ratio of decoded to encoded size. They stay within the limits, whether
// accepted or not.
func TestDensestArrays(t *testing.T) {
	rng := testenv.Rand(t)
	forEach(func(s side, k Key, version int16) {
		for head := range 8 {
			head = 3*head + rng.IntN(3)
			size := []int{1 << 10, 1 << 10, 96 << 10}[rng.IntN(3)]
			body := make([]byte, head, size+8)
			if k.flexible(version) {
				body = prim.AppendUvarint(body, uint32(size/(2+rng.IntN(20))))
			} else {
				body = binary.BigEndian.AppendUint32(body, uint32(size/(5+rng.IntN(30))))
			}
			fill := []byte{byte(rng.IntN(3))}
			body = append(body, bytes.Repeat(fill, max(size-len(body), 0))...)
			decodeBounded(t, s, k, version, body)
		}
	})
}

// Well-formed messages with very many empty elements at each nesting level either decode or exhaust the budget.
func TestDensestMessages(t *testing.T) {
	testenv.Slow(t)
	const many = 5000
	refused := 0
	forEach(func(s side, k Key, version int16) {
		if a := apis[k]; version != a.min && version != a.flexible && version != a.max {
			return // the others are no denser
		}
		for _, widths := range [][]int{{many, 0, 0}, {1, many, 0}, {many / 3, 1, 0}, {1, 1, many}, {1, many / 3, 1}, {many / 6, 1, 1}} {
			m := s.ours(k)
			widen(reflect.ValueOf(m).Elem(), widths)
			body := Append(nil, m, version)
			switch _, err := decodeBounded(t, s, k, version, body); {
			case errors.Is(err, ErrBudget):
				refused++
			case err != nil:
				t.Errorf("%s: %v: %v", label(s, k, version), widths, err)
			}
		}
	})
	if refused == 0 {
		t.Error("no message was dense enough to be rejected: this tests nothing")
	}
}

// widen fills every array of structs or numbers under v with widths[depth] zero elements.
func widen(v reflect.Value, widths []int) {
	for i := range v.NumField() {
		f := v.Field(i)
		if f.Kind() == reflect.Pointer && f.Type().Elem().Kind() == reflect.Struct {
			f.Set(reflect.New(f.Type().Elem()))
			widen(f.Elem(), widths)
		}
		if f.Kind() != reflect.Slice || f.Type().Elem().Kind() == reflect.Uint8 || len(widths) == 0 {
			continue
		}
		f.Set(reflect.MakeSlice(f.Type(), widths[0], widths[0]))
		for j := range f.Len() {
			if f.Type().Elem().Kind() == reflect.Struct {
				widen(f.Index(j), widths[1:])
			}
		}
	}
}

// TestMinSizes checks each array's declared minimum element size. No element may be smaller, and in some version an
// empty element must have exactly that size. For the hand-written codecs, TestTruncated and the differential tests
// catch a minimum that is too large.
func TestMinSizes(t *testing.T) {
	rng := testenv.Rand(t)
	least := map[string]int{} // smallest element seen, by message and claim
	forEach(func(s side, k Key, version int16) {
		v := visitor{version: version, flexible: k.flexible(version)}
		v.audit = func(minSize, n, size int) {
			if size < n*minSize {
				t.Errorf("%s: %d elements in %d bytes, claimed to be %d each", label(s, k, version), n, size, minSize)
			}
			if n > 0 {
				at := fmt.Sprintf("%s%s claim %d", k, s.name, minSize)
				if was, ok := least[at]; !ok || size/n < was {
					least[at] = size / n
				}
			}
		}
		for range 300 {
			m := s.ours(k)
			fillSparse(rng, m)
			m.visit(&v)
			v.dst = v.dst[:0]
		}
	})
	for at, size := range least {
		var claim int
		if _, err := fmt.Sscanf(at[strings.LastIndex(at, " ")+1:], "%d", &claim); err != nil || size != claim {
			t.Errorf("%s: the smallest element is %d", at, size)
		}
	}
}
