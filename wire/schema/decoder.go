package schema

import "fmt"

// Decoder decodes the keys or values of records with the schemas of a registry. It caches the schemas, and the failures
// to get them. It is not safe for concurrent use.
type Decoder struct {
	resolve func(Frame) (*Schema, error)
	cache   map[cacheKey]resolved
	size    int // of the cached schemas' text, roughly
}

type cacheKey struct {
	id   uint32
	guid GUID
}

type resolved struct {
	schema *Schema
	label  string
	err    error
}

const maxCached = 16 << 20

// NewDecoder returns a decoder that calls resolve for the schema that a frame names.
func NewDecoder(resolve func(Frame) (*Schema, error)) *Decoder {
	return &Decoder{resolve: resolve, cache: map[cacheKey]resolved{}}
}

// Decode appends the JSON for a key or value to dst, and returns a label for its schema, such as "Avro #12". header is as
// for ReadFrame. The error is ErrNoFrame, or wraps that of resolve or of the format; dst is then unchanged.
func (d *Decoder) Decode(dst, data, header []byte) (out []byte, label string, err error) {
	f, err := ReadFrame(data, header)
	if err != nil {
		return dst, "", err
	}
	key := cacheKey{f.ID, f.GUID}
	r, ok := d.cache[key]
	if !ok {
		if d.size > maxCached {
			clear(d.cache)
			d.size = 0
		}
		if r.schema, r.err = d.resolve(f); r.err == nil {
			r.label, d.size = fmt.Sprintf("%s #%v", r.schema.kind.Title(), f), d.size+r.schema.size
		} else {
			r.err = fmt.Errorf("schema %v: %w", f, r.err)
		}
		d.cache[key], d.size = r, d.size+1024
	}
	if r.err != nil {
		return dst, "", r.err
	}
	if out, err = r.schema.Decode(dst, f); err != nil {
		err = fmt.Errorf("the data does not match the schema %s: %w", r.label, err)
	}
	return out, r.label, err
}
