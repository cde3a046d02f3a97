package registry

import (
	"context"
	"fmt"
	"strings"

	"github.com/streambus/streambus/wire/schema"
)

// Decoder converts the keys and values of one search to JSON, with the schemas that its user may read. It is not safe
// for concurrent use.
type Decoder struct {
	s          *Session
	ctx        context.Context
	schemas    map[schemaName]labeled // only names that the registry has
	held       int64                  // the footprint of schemas
	barrier    error                  // the outcome of the only barrier, if waited is set
	waited     bool
	buffer     []byte
	incomplete bool
}

type labeled struct {
	schema *schema.Schema // nil if the user may not read it, or it does not parse
	label  string
}

// Decoder returns a Decoder that stops waiting for the registry when ctx ends.
func (s *Session) Decoder(ctx context.Context) *Decoder {
	return &Decoder{s: s, ctx: ctx, schemas: map[schemaName]labeled{}}
}

// Decode returns the JSON form of data, valid until the next call, and a label such as "avro #12". It returns nil for
// data that names no schema. header is as for schema.ReadFrame.
func (d *Decoder) Decode(data, header []byte) (json []byte, label string) {
	f, err := schema.ReadFrame(data, header)
	if err != nil || !f.ByGUID && f.ID == 0 {
		return nil, ""
	}
	name := schemaName{f.ID, f.GUID, f.ByGUID}
	found, ok := d.schemas[name]
	if !ok {
		if !d.exists(name) {
			d.incomplete = d.incomplete || header != nil || d.mayHaveSchema(f, data)
			return nil, ""
		}
		if v, parsed, err := d.s.Resolve(d.ctx, f); err == nil {
			if d.held += d.s.r.parser.footprint(v.Schema); d.held > d.s.r.parser.cache.limit {
				clear(d.schemas)
				d.held = d.s.r.parser.footprint(v.Schema)
			}
			found = labeled{parsed, fmt.Sprintf("%s #%d", strings.ToLower(string(parsed.Type())), v.ID)}
		}
		d.schemas[name] = found
	}
	if found.schema != nil {
		if d.buffer, err = found.schema.Decode(d.buffer[:0], f); err == nil {
			return d.buffer, found.label
		}
	}
	d.incomplete = true
	return nil, ""
}

// Incomplete reports whether data that may have a schema could not be decoded.
func (d *Decoder) Incomplete() bool { return d.incomplete }

// mayHaveSchema reports whether data whose ID the registry lacks is likely to name a schema, rather than to start with a
// zero byte by chance. It is if the registry has issued the ID, or if the ID is small and data is no long or UUID.
func (d *Decoder) mayHaveSchema(f schema.Frame, data []byte) (likely bool) {
	if f.ByGUID {
		return false
	}
	likely = f.ID < 1<<24 && len(data) != 8 && len(data) != 16
	_, _ = d.s.r.view(func(st *state) error {
		for _, highest := range st.highest {
			likely = likely || int64(f.ID) <= int64(highest)
		}
		return nil
	})
	return likely
}

// exists reports whether the registry has a schema. Much binary data, such as a 64-bit key, only looks as if it named
// one, so all misses share one barrier.
func (d *Decoder) exists(name schemaName) (found bool) {
	_, _ = d.s.r.view(func(st *state) error {
		found = len(st.named(name)) > 0 || !name.byGUID && len(st.highest) > 1 && len(st.users(int32(name.id), "", true)) > 0
		return nil
	})
	if !found && !d.waited {
		ctx, cancel := context.WithTimeout(d.ctx, staleAfter)
		defer cancel()
		d.waited, d.barrier = true, d.s.r.Barrier(ctx)
		return d.exists(name)
	}
	d.incomplete = d.incomplete || !found && d.barrier != nil
	return found
}
