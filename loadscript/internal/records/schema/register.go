// Package schema resolves the schemas of a plan in a schema registry before a run, and gives its encoded keys
// and values the header that consumers with a registry expect. The encoding itself is in wire/schema.
package schema

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/wire/client/registryclient"
	"github.com/streambus/streambus/wire/schema"
	"github.com/streambus/streambus/wire/schema/proto"
)

// Register adds headers to the plan's encoded keys and values; calling it again changes nothing. An Avro or JSON
// schema is looked up, and registered only if it is missing. A Protobuf schema must be the latest version of its subject.
func (r *Registry) Register(ctx context.Context, p *plan.Plan) error {
	defer r.client.Close()
	var err error
	var add func(subject string, v *plan.Value)
	add = func(subject string, v *plan.Value) {
		switch {
		case err != nil || v == nil:
		case v.Kind == plan.ValuePick: // several types of event, or tombstones among them
			for i := range v.List {
				add(subject, &v.List[i])
			}
		case v.Schema != nil && v.Header == nil:
			err = r.addHeader(ctx, cmp.Or(v.Schema.Subject, subject), v)
		}
	}
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		for j := range s.Produce {
			f := &s.Produce[j]
			add(f.Topic.Name+"-key", f.Key.Value)
			add(f.Topic.Name+"-value", &f.Value)
		}
		for _, f := range s.Processes() {
			add(f.Process.To.Name+"-value", f.Process.Value)
		}
	}
	return err
}

func (r *Registry) addHeader(ctx context.Context, subject string, v *plan.Value) error {
	header := r.textHeader
	if v.Schema.Kind == "protobuf" {
		header = r.protobufHeader
	}
	h, err := header(ctx, subject, v.Schema)
	if err != nil {
		return fmt.Errorf("subject %s: %w", subject, err)
	}
	v.Header, v.Size = h, v.Size+len(h)
	if v.Kind != plan.ValuePool {
		v.Largest += len(h)
		return nil
	}
	pool := make([][]byte, len(v.Pool)) // flows can share the original
	for i, body := range v.Pool {
		pool[i] = slices.Concat(h, body)
	}
	v.Pool = pool
	return nil
}

func (r *Registry) protobufHeader(ctx context.Context, subject string, s *plan.Schema) ([]byte, error) {
	latest, err := r.result(r.client.Version(ctx, subject, registryclient.Latest))
	switch {
	case registryclient.IsMissing(err):
		return nil, fmt.Errorf("%w; register the .proto file first, or name its subject with subject = …", err)
	case err != nil:
		return nil, err
	case latest.Type != schema.Avro && latest.Type != schema.Protobuf:
		return nil, fmt.Errorf("the latest version is %.20s, not Protobuf", latest.Type)
	}
	header := schema.AppendHeader(nil, uint32(latest.ID))
	indexes, isText := proto.IndexesInText(latest.Schema, s.Message)
	switch {
	case indexes != nil:
		return schema.AppendIndexes(header, indexes), nil
	case isText || json.Valid([]byte(latest.Schema)): // a registry omits the type of an Avro schema
		return nil, fmt.Errorf("the latest version does not declare the message %s", s.Message)
	}
	return append(header, s.Place...), nil
}

// textHeader returns the header for a schema that the plan has as text.
func (r *Registry) textHeader(ctx context.Context, subject string, s *plan.Schema) ([]byte, error) {
	// versions holds the versions of the referenced schemas, by their qualified subject and their name.
	versions := map[[2]string]int{}
	var ensure func(subject, text string, uses []string) (registryclient.Version, error)
	ensure = func(subject, text string, uses []string) (registryclient.Version, error) {
		v := registryclient.Version{Subject: subject, Schema: text}
		if s.Kind == "json" {
			v.Type = schema.JSON
		}
		for _, name := range uses {
			i := slices.IndexFunc(s.References, func(ref plan.Reference) bool { return ref.Name == name })
			if i < 0 {
				return v, fmt.Errorf("the reference %s is missing", name)
			}
			used := s.References[i]
			ref := registryclient.Reference{Name: name, Subject: cmp.Or(used.Subject, name)}
			qualified := ref.Qualified(subject)
			key := [2]string{qualified, name}
			if _, done := versions[key]; !done {
				found, err := ensure(qualified, used.Text, used.Uses)
				if err != nil {
					return v, fmt.Errorf("referenced subject %s: %w", qualified, err)
				}
				versions[key] = found.Version
			}
			ref.Version = versions[key]
			v.References = append(v.References, ref)
		}
		return r.ensure(ctx, v)
	}
	found, err := ensure(subject, s.Text, s.Uses)
	if err != nil {
		return nil, err
	}
	return schema.AppendHeader(nil, uint32(found.ID)), nil
}

// ensure looks a schema up and registers it if that fails, so an account that can only read works with a registered
// schema.
func (r *Registry) ensure(ctx context.Context, v registryclient.Version) (registryclient.Version, error) {
	found, lookupErr := r.result(r.client.Lookup(ctx, v, false))
	if _, refused := errors.AsType[*registryclient.StatusError](lookupErr); !refused {
		return found, lookupErr
	}
	found, err := r.result(r.client.Register(ctx, v))
	switch {
	case found.ID != 0:
		// An account that can only write gets the ID, although the lookup of the version then fails.
		return found, nil
	case err == nil || !registryclient.HasStatus(lookupErr, http.StatusNotFound):
		return found, err
	}
	if found, err := r.result(r.client.Lookup(ctx, v, true)); err == nil {
		return found, nil // it was registered in normalized form
	}
	return found, fmt.Errorf("the schema is not registered, and registering it failed: %w", err)
}
