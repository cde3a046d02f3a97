package schema

import (
	"context"
	"errors"
	"sync"

	"github.com/streambus/streambus/wire/client/registryclient"
	"github.com/streambus/streambus/wire/schema"
)

// maxFailedLookups limits the failed requests for one subject. Binary data can seem to name another schema in each record.
const maxFailedLookups = 16

// Decoder returns a function that decodes a key or value to JSON, with the arguments of a Part. It fetches each schema
// once, and is safe for concurrent use.
func (r *Registry) Decoder(ctx context.Context) func(subject string, data, header []byte) ([]byte, error) {
	type locked struct {
		sync.Mutex
		*schema.Decoder
	}
	var bySubject sync.Map
	return func(subject string, data, header []byte) ([]byte, error) {
		entry, ok := bySubject.Load(subject)
		if !ok {
			entry, _ = bySubject.LoadOrStore(subject, &locked{Decoder: schema.NewDecoder(r.resolver(ctx, subject))})
		}
		d := entry.(*locked)
		d.Lock()
		defer d.Unlock()
		document, _, err := d.Decode(nil, data, header)
		return document, err
	}
}

func (r *Registry) resolver(ctx context.Context, subject string) func(schema.Frame) (*schema.Schema, error) {
	failed := 0
	return func(frame schema.Frame) (*schema.Schema, error) {
		if failed == maxFailedLookups {
			return nil, errors.New("too many other schema IDs of this topic could not be fetched")
		}
		defer r.client.Close()
		v, err := r.result(r.client.SchemaByID(ctx, frame.String(), subject))
		if err != nil {
			failed++
			return nil, err
		}
		_, imports, err := r.complete(ctx, subject, v)
		if err != nil {
			return nil, err
		}
		return registryclient.Parse(v, imports)
	}
}
