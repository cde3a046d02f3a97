package schema

import (
	"context"
	"errors"
	"fmt"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/wire/client/registryclient"
	"github.com/streambus/streambus/wire/schema"
)

// Part is the key or the value of a record in a topic.
type Part struct {
	// Subject is its subject under the default strategy, which helps a registry to find the context of an ID.
	Subject string
	Data    []byte
	// Header is the value of the record header that can name its schema, or nil.
	Header []byte
}

// The record headers for Part.Header.
const (
	KeyHeader   = schema.KeyHeader
	ValueHeader = schema.ValueHeader
)

// Framed reports whether the part seems to name a schema. Other binary data can start like that too.
func (p Part) Framed() bool {
	_, err := schema.ReadFrame(p.Data, p.Header)
	return err == nil
}

// ErrNoSchema means that the registry works, but that a key or value is not encoded with one of its schemas.
var ErrNoSchema = errors.New("no schema of the registry")

// Identify returns the schema with which a key or value is encoded, and for Protobuf its message. It decodes the data,
// because another registry or context can have another schema under the same ID.
func (r *Registry) Identify(ctx context.Context, p Part) (s plan.Subject, message string, err error) {
	defer r.client.Close()
	frame, err := schema.ReadFrame(p.Data, p.Header)
	if err != nil {
		return s, "", ErrNoSchema
	}
	name := "schema ID " + frame.String()
	v, err := r.result(r.client.SchemaByID(ctx, frame.String(), p.Subject))
	switch {
	case registryclient.IsMissing(err), err != nil && !frame.ByGUID && int32(frame.ID) <= 0:
		return s, "", fmt.Errorf("%w, which lacks %s", ErrNoSchema, name)
	case err != nil:
		return s, "", fmt.Errorf("%s: %w", name, err)
	case frame.ByGUID && v.ID == 0:
		return s, "", fmt.Errorf("%s, for which the registry gives no number", name)
	}
	s, imports, err := r.complete(ctx, name, v)
	var parsed *schema.Schema
	if err == nil {
		parsed, err = registryclient.Parse(v, imports)
	}
	if err != nil {
		return s, "", fmt.Errorf("%s: %w", name, err)
	}
	if _, err := parsed.Decode(nil, frame); err != nil {
		return s, "", fmt.Errorf("%w, whose %s does not decode them (%w)", ErrNoSchema, name, err)
	}
	if parsed.Type() == schema.Protobuf {
		message, err = parsed.RecordName(frame)
	}
	return s, message, err
}
