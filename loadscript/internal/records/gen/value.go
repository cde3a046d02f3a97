package gen

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Values generates record values. It is not safe for concurrent use: each worker has its own.
type Values struct {
	root     part
	stamped  bool
	mean     int
	rng      *rand.Rand
	scope    *scope
	alone    bool       // it has the scope to itself, so each value is a record
	encoders []*encoded // all that root contains

	nowNs    int64  // timestamp of the current value
	fillAt   int    // offset of the current value's first filler; -1: none yet
	null     bool   // the current value is a tombstone
	unmet    string // a constraint that a sampled value could not satisfy
	document []byte // the JSON from which the current value was encoded; nil: it is not encoded
}

// NewValues returns the value generator of one worker. Sequences (gen.seq, lines of a file) are interleaved, so the
// workers together cover all items.
func NewValues(v plan.Value, seed uint64, worker, workers int) (*Values, error) {
	return newValues(v, newCompiler(seed, worker, workers, nil))
}

func newValues(v plan.Value, c compiler) (g *Values, err error) {
	alone := c.scope == nil
	if alone {
		c.scope = newScope()
	}
	g = c.values()
	g.alone, g.mean, c.encoders = alone, v.Size, &g.encoders
	if v.Kind == "" {
		v.Kind = plan.ValueBytes
	}
	g.stamped = v.Kind == plan.ValueBytes && v.Shared == 0
	switch {
	case g.stamped && v.Letters:
		text := &prose{corpus: letters()}
		text.sizes, err = newSizes(v.Size, v.Sizes)
		g.root = text
	case g.stamped:
		g.root, err = c.random(v)
	case v.Kind == plan.ValueEncoded: // the only user of the seed, so it needs no fork
		g.root, err = c.encoded(v)
	default:
		g.root, err = c.topLevel(v)
	}
	if err != nil {
		return nil, err
	}
	return g, nil
}

// ProbeWorker returns the worker number for a generator of probe records. Its random values are independent of those
// of the load's workers, and its sequences run backwards: gen.seq from the largest 32-bit integer, and a file from its
// last line.
func ProbeWorker(worker int) int { return -1 - worker }

// Mean returns the mean value size in bytes: from the plan if it gives one, otherwise by sampling.
func Mean(v plan.Value) (float64, error) {
	if v.Size > 0 || v.Sizes != nil || v.Kind == plan.ValueConst || v.Kind == "" || v.Kind == plan.ValueBytes {
		return v.MeanSize(), nil
	}
	const draws = 1000
	g, err := NewValues(v, 1, 0, 1)
	if err != nil {
		return 0, err
	}
	var value []byte
	sum, now := 0, time.Now().UnixNano()
	for range draws {
		value = g.Append(value[:0], now)
		sum += len(value)
	}
	return float64(sum) / draws, nil
}

// Size returns the planned mean value size in bytes, or 0 if the plan gives none.
func (g *Values) Size() int { return g.mean }

// Stamped reports whether the stamp may overwrite the start of a value, which is true only for random bytes. Other
// kinds carry the stamp in a header, so JSON stays valid.
func (g *Values) Stamped() bool { return g.stamped }

// Null reports whether the last value was a tombstone, for which Append appended nothing.
func (g *Values) Null() bool { return g.null }

// Append appends the next value to dst; nowNs is the Unix time for gen.now(). It does not allocate once dst fits the
// longest value.
func (g *Values) Append(dst []byte, nowNs int64) []byte {
	if g.alone {
		g.scope.record++
	}
	g.nowNs, g.fillAt, g.null, g.document = nowNs, -1, false, nil
	return g.root.append(g, dst)
}

// padded brings a value with a natural length to its planned size.
type padded struct {
	inner  part
	sizes  *sizes
	isJSON bool
	words  corpus
}

// padded returns inner, padded if v has a size.
func (c compiler) padded(v plan.Value, inner part) (part, error) {
	if v.Size == 0 && v.Sizes == nil {
		return inner, nil
	}
	s, err := newSizes(v.Size, v.Sizes)
	return &padded{inner, s, v.Kind == plan.ValueJSON, words()}, err
}

func (p *padded) append(g *Values, dst []byte) []byte {
	earlier := g.fillAt
	g.fillAt = -1
	start := len(dst)
	want := p.sizes.draw(g.rng)
	dst = p.inner.append(g, dst)
	missing := want - (len(dst) - start)
	switch {
	case missing <= 0: // already too long; truncation would break it
	case g.fillAt >= 0:
		end := len(dst)
		dst = slices.Grow(dst, missing)[:end+missing]
		copy(dst[g.fillAt+missing:], dst[g.fillAt:end])
		// This overwrites the gap in place.
		p.words.appendSlice(dst[:g.fillAt], g.rng, missing)
	case p.isJSON:
		dst = p.pad(dst, g.rng, start, missing)
	default:
		dst = p.words.appendSlice(dst, g.rng, missing)
	}
	if earlier >= 0 {
		g.fillAt = earlier
	}
	return dst
}

// pad lengthens a JSON text by missing bytes, with a trailing filler field or element or, if that does not fit, with
// spaces.
func (p *padded) pad(dst []byte, rng *rand.Rand, start, missing int) []byte {
	last := dst[len(dst)-1]
	head := ""
	switch empty := len(dst)-start == 2; {
	case last == '}' && empty:
		head = `"filler":"`
	case last == '}':
		head = `,"filler":"`
	case last == ']' && empty:
		head = `"`
	case last == ']':
		head = `,"`
	}
	if head == "" || missing < len(head)+1 {
		for range missing {
			dst = append(dst, ' ')
		}
		return dst
	}
	dst = append(dst[:len(dst)-1], head...)
	dst = p.words.appendSlice(dst, rng, missing-len(head)-1)
	return append(dst, '"', last)
}

// fillerText is repeated in the compressible part of bytes. It needs no escaping in JSON.
const fillerText = "the quick brown fox jumps over the lazy dog; "

func fill(dst []byte) {
	for len(dst) > 0 {
		dst = dst[copy(dst, fillerText):]
	}
}

// errKind returns the error for an unknown value kind.
func errKind(kind string) error { return fmt.Errorf("gen: unknown kind of value %q", kind) }
