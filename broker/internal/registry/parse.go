package registry

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/streambus/streambus/wire/schema"
)

const (
	maxParses  = 2       // goroutines that parse or compare schemas at once (R13)
	cacheBytes = 4 << 20 // of schema text in each of the cache's two generations; a parsed schema is many times larger
)

// parser parses stored schemas on demand, and caches the recently used ones.
type parser struct {
	slots   chan struct{}
	resolve func(versionKey) *Schema // nil if there is no such version

	mu         sync.Mutex
	young, old map[*Schema]parsed
	youngBytes int64
}

type parsed struct {
	schema *schema.Schema
	err    error
}

func newParser(resolve func(versionKey) *Schema) *parser {
	return &parser{slots: make(chan struct{}, maxParses), resolve: resolve, young: map[*Schema]parsed{}}
}

// with runs f, which may parse and compare, in one of the slots.
func (p *parser) with(ctx context.Context, f func() error) error {
	select {
	case p.slots <- struct{}{}:
		defer func() { <-p.slots }()
		return f()
	case <-ctx.Done():
		return Errorf(TimedOut, "The registry is busy parsing other schemas. Try again.")
	}
}

// get is stored for a caller that has no slot.
func (p *parser) get(ctx context.Context, s *Schema) (out *schema.Schema, err error) {
	if c, ok := p.cached(s); ok {
		return c.schema, c.err
	}
	err = p.with(ctx, func() error {
		out, err = p.stored(s, walk{})
		return err
	})
	return out, err
}

// walk holds the schemas that one parse has visited. A nil value marks one that is being parsed.
type walk map[*Schema]*schema.Schema

// stored parses a stored schema and its references. The caller holds a slot.
func (p *parser) stored(s *Schema, w walk) (*schema.Schema, error) {
	if c, ok := p.cached(s); ok {
		return c.schema, c.err
	}
	switch done, seen := w[s]; {
	case done != nil:
		return done, nil
	case seen:
		return nil, errors.New("its references form a cycle")
	case len(w) > schema.MaxReferences:
		return nil, fmt.Errorf("it references more than %d schemas, directly or indirectly", schema.MaxReferences)
	}
	w[s] = nil
	references := make([]schema.Reference, len(s.References))
	for i, r := range s.References {
		to := p.resolve(s.target(r))
		if to == nil {
			return nil, fmt.Errorf("it references version %d of %.100q, which does not exist", r.Version, r.Subject)
		}
		got, err := p.stored(to, w)
		if err != nil {
			return nil, err
		}
		references[i] = schema.Reference{Name: r.Name, Schema: got}
	}
	out, err := schema.ParseStored(s.Type, s.Text, references...)
	if err == nil {
		fingerprint := out.Fingerprint()
		s.fingerprint.Store(&fingerprint)
	}
	w[s] = out
	p.mu.Lock()
	defer p.mu.Unlock()
	p.put(s, parsed{out, err})
	return out, err
}

// matches reports whether a stored schema has a fingerprint. The caller holds a slot.
func (p *parser) matches(s *Schema, want schema.Fingerprint) bool {
	if s.fingerprint.Load() == nil {
		_, _ = p.stored(s, walk{}) // a schema that does not parse equals only its own text
	}
	got := s.fingerprint.Load()
	return got != nil && *got == want
}

func (p *parser) cached(s *Schema) (parsed, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c, ok := p.young[s]
	if !ok {
		if c, ok = p.old[s]; ok {
			p.put(s, c)
		}
	}
	return c, ok
}

func (p *parser) put(s *Schema, c parsed) {
	if p.youngBytes > cacheBytes {
		p.old, p.young, p.youngBytes = p.young, map[*Schema]parsed{}, 0
	}
	p.young[s], p.youngBytes = c, p.youngBytes+s.size()
	if c.schema != nil { // it holds its own copy of what it references
		p.youngBytes += int64(c.schema.Size() - len(c.schema.Text()))
	}
}
