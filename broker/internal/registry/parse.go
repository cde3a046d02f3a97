package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"weak"

	"golang.org/x/sync/semaphore"

	"github.com/streambus/streambus/wire/schema"
)

// maxParses is the number of slots. Each lets one goroutine parse and compare, and holds schemas up to parser.slotBytes.
const maxParses = 2

// parser parses schemas on demand within a part of the heap (R13), and caches the recently used ones.
type parser struct {
	slots     *semaphore.Weighted
	slotBytes int64                    // also the most that one schema may take with its references
	resolve   func(versionKey) *Schema // nil if there is no such version
	cache     cache
}

// parsed is the outcome of parsing.
type parsed struct {
	schema *schema.Schema
	err    error
	bytes  int64     // the footprint
	basis  []Version // of a request: the versions that it references
}

// summary is what a stored schema keeps of its parsed form.
type summary struct {
	fingerprint, literal schema.Fingerprint
	shared               weak.Pointer[schema.Schema] // spares a second copy while anyone holds the first
}

// newParser returns a parser that takes at most half of the heap for its slots, and an eighth for its cache.
func newParser(heap int64, resolve func(versionKey) *Schema) *parser {
	return &parser{slots: semaphore.NewWeighted(maxParses), slotBytes: heap / 2 / maxParses, resolve: resolve,
		cache: cache{limit: min(heap/8, maxCacheBytes)}}
}

// reserve waits for the slots that hold a number of bytes, or for all.
func (p *parser) reserve(ctx context.Context, bytes int64) (release func(), err error) {
	n := min(1+bytes/max(p.slotBytes, 1), maxParses)
	if p.slots.Acquire(ctx, n) != nil {
		return nil, Errorf(TimedOut, "The registry is busy parsing other schemas. Try again.")
	}
	return func() { p.slots.Release(n) }, nil
}

// footprint estimates the memory for parsing a schema. Each reference counts once, and the texts are parsed one at a time.
func (p *parser) footprint(s *Schema) int64 {
	if len(s.References) == 0 {
		return s.cost()
	}
	kept, parsing := int64(0), s.cost()
	for _, to := range p.closure(s)[1:] {
		kept += to.referenceCost()
		parsing = max(parsing, to.cost()-to.referenceCost())
	}
	return kept + parsing
}

// closure returns a schema and those that it references, directly or not, up to the limit.
func (p *parser) closure(s *Schema) []*Schema {
	all, seen := []*Schema{s}, map[*Schema]bool{s: true}
	for i := 0; i < len(all) && len(all) <= schema.MaxReferences; i++ {
		for _, r := range all[i].References {
			if to := p.resolve(all[i].target(r)); to != nil && !seen[to] {
				all, seen[to] = append(all, to), true
			}
		}
	}
	return all
}

// admit returns a schema's footprint, or TooLarge.
func (p *parser) admit(s *Schema) (bytes int64, err error) {
	if bytes = p.footprint(s); bytes > p.slotBytes {
		return 0, Errorf(TooLarge, "The schema would take about %d MiB in parsed form, and this broker allows %d MiB, a quarter "+
			"of its heap. Simplify the schema, or give the brokers more memory.", bytes>>20+1, p.slotBytes>>20)
	}
	return bytes, nil
}

// get is stored for a caller that has no slot.
func (p *parser) get(ctx context.Context, s *Schema) parsed {
	if c, ok := p.cache.get(s); ok {
		return c
	}
	release, err := p.reserve(ctx, 0)
	if err != nil {
		return parsed{err: err}
	}
	defer release()
	return p.stored(s)
}

// stored parses a stored schema and its references. The caller holds a slot.
func (p *parser) stored(s *Schema) parsed {
	if c, ok := p.cache.get(s); ok {
		return c
	}
	bytes, err := p.admit(s)
	if err != nil {
		return parsed{err: err}
	}
	out, err := p.link(s, walk{s: true})
	return parsed{schema: out, err: err, bytes: bytes}
}

// walk holds the schemas that one parse has visited: true for those that are still being parsed.
type walk map[*Schema]bool

// link parses a stored schema that has been admitted, or is a reference of one.
func (p *parser) link(s *Schema, w walk) (out *schema.Schema, err error) {
	if c, ok := p.cache.get(s); ok {
		return c.schema, c.err
	}
	if known := s.summary.Load(); known != nil {
		out = known.shared.Value()
	}
	if out == nil {
		references, unresolved := p.linkAll(s, w)
		if unresolved != nil { // not cached, because an import may yet add the reference
			return nil, unresolved
		}
		if out, err = schema.ParseStored(s.Type, s.Text, references...); err != nil {
			p.cache.put(s, parsed{err: err, bytes: s.size()})
			return nil, err
		}
		s.summary.Store(&summary{out.Fingerprint(), out.LiteralFingerprint(), weak.Make(out)})
	}
	p.cache.put(s, parsed{schema: out, bytes: p.footprint(s)})
	return out, nil
}

// reference returns a stored schema in the form that its referrers share. It parses the schema only if none is in memory.
func (p *parser) reference(s *Schema, w walk) (*schema.Schema, error) {
	if known := s.asReference.Load(); known != nil {
		if out := known.Value(); out != nil {
			return out, nil
		}
	}
	switch {
	case w[s]:
		return nil, errors.New("its references form a cycle")
	case len(w) > schema.MaxReferences:
		return nil, fmt.Errorf("it references more than %d schemas, directly or indirectly", schema.MaxReferences)
	}
	w[s] = true
	whole, err := p.link(s, w)
	w[s] = false
	if err != nil {
		return nil, err
	}
	out := whole.AsReference()
	s.asReference.Store(new(weak.Make(out)))
	return out, nil
}

// linkAll parses what a schema references.
func (p *parser) linkAll(s *Schema, w walk) ([]schema.Reference, error) {
	references := make([]schema.Reference, len(s.References))
	for i, r := range s.References {
		to := p.resolve(s.target(r))
		if to == nil {
			return nil, fmt.Errorf("it references version %d of %.100q, which does not exist", r.Version, r.Subject)
		}
		got, err := p.reference(to, w)
		if err != nil {
			return nil, err
		}
		references[i] = schema.Reference{Name: r.Name, Schema: got}
	}
	return references, nil
}

// requestKey identifies a requested schema in the cache, together with parsed.basis.
type requestKey struct {
	kind        schema.Type
	text, names string
}

// requested parses the schema of a request, which references the given versions. A registration is examined by the broker
// that receives it, by the leader, and again after a concurrent write, so the result is cached. The caller holds a slot.
func (p *parser) requested(s *Schema, basis []Version, bytes int64) (*schema.Schema, error) {
	k := requestKey{s.Type, s.Text, fmt.Sprintf("%#v", s.References)}
	if c, ok := p.cache.get(k); ok && slices.Equal(c.basis, basis) {
		return c.schema, nil
	}
	references, err := p.linkAll(s, walk{})
	if err != nil {
		return nil, fmt.Errorf("a reference is invalid: %w", err)
	}
	out, err := schema.ParseStored(s.Type, s.Text, references...)
	if err == nil {
		p.cache.put(k, parsed{schema: out, bytes: bytes, basis: basis})
	}
	return out, err
}

// summarize returns the summary of a stored schema, or nil if it cannot be parsed. The caller holds a slot.
func (p *parser) summarize(s *Schema) *summary {
	if s.summary.Load() == nil {
		p.stored(s)
	}
	return s.summary.Load()
}
