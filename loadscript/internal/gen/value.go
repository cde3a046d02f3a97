package gen

import (
	"fmt"
	"math/rand/v2"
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
		v.Kind = "bytes"
	}
	g.stamped = v.Kind == "bytes" && v.Shared == 0
	switch {
	case g.stamped:
		g.root, err = c.random(v)
	case v.Kind == "encoded": // the only user of the seed, so it needs no fork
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
	if v.Size > 0 || v.Sizes != nil || v.Kind == "const" || v.Kind == "" || v.Kind == "bytes" {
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
}

// padded returns inner, padded if v has a size.
func (c compiler) padded(v plan.Value, inner part) (part, error) {
	if v.Size == 0 && v.Sizes == nil {
		return inner, nil
	}
	s, err := newSizes(v.Size, v.Sizes)
	return &padded{inner, s, v.Kind == "json"}, err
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
		dst = appendFiller(dst, missing)
		copy(dst[g.fillAt+missing:], dst[g.fillAt:len(dst)-missing])
		fill(dst[g.fillAt : g.fillAt+missing])
	case p.isJSON:
		dst = pad(dst, start, missing)
	default:
		dst = appendFiller(dst, missing)
	}
	if earlier >= 0 {
		g.fillAt = earlier
	}
	return dst
}

// pad lengthens a JSON text by missing bytes, with a trailing filler field or element or, if that does not fit, with
// spaces.
func pad(dst []byte, start, missing int) []byte {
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
	dst = appendFiller(dst, missing-len(head)-1)
	return append(dst, '"', last)
}

// fillerText is repeated in padding and in the compressible part of bytes. It needs no escaping in JSON.
const fillerText = "the quick brown fox jumps over the lazy dog; "

func fill(dst []byte) {
	for len(dst) > 0 {
		dst = dst[copy(dst, fillerText):]
	}
}

func appendFiller(dst []byte, n int) []byte {
	for ; n > len(fillerText); n -= len(fillerText) {
		dst = append(dst, fillerText...)
	}
	return append(dst, fillerText[:n]...)
}

// vocabulary is the common English words of gen.text.
var vocabulary = []string{
	"the", "of", "and", "to", "in", "that", "is", "was", "for", "on", "are", "with", "as", "his", "they", "at", "be", "this",
	"from", "have", "or", "by", "one", "had", "not", "but", "what", "all", "were", "when", "we", "there", "can", "an", "your",
	"which", "their", "said", "if", "do", "will", "each", "about", "how", "up", "out", "them", "then", "she", "many", "some",
	"these", "would", "other", "into", "has", "more", "two", "like", "him", "see", "time", "could", "make", "than", "first",
	"been", "its", "who", "now", "people", "over", "did", "down", "only", "way", "find", "use", "may", "water", "long",
	"little", "very", "after", "words", "called", "just", "where", "most", "know", "order", "payment", "customer", "account",
	"delivery", "street", "number", "country", "message", "system", "morning", "evening", "between", "thousand", "question",
}

// errKind returns the error for an unknown value kind.
func errKind(kind string) error { return fmt.Errorf("gen: unknown kind of value %q", kind) }
