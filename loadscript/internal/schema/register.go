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

	"github.com/streambus/streambus/internal/client"
	"github.com/streambus/streambus/loadscript/internal/plan"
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
		case v.Kind == "pick": // several types of event, or tombstones among them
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
	if v.Kind != "pool" {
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
	latest, err := r.call(ctx, http.MethodGet, subject, "/versions/latest", nil)
	switch {
	case hasStatus(err, http.StatusNotFound):
		return nil, fmt.Errorf("%w; register the .proto file first, or name its subject with subject = …", err)
	case err != nil:
		return nil, err
	case latest.Type != "" && latest.Type != "PROTOBUF":
		return nil, fmt.Errorf("the latest version is %.20s, not Protobuf", latest.Type)
	}
	header := schema.AppendHeader(nil, *latest.ID)
	indexes, isText := proto.IndexesInText(latest.Schema, s.Message)
	switch {
	case indexes != nil:
		return schema.AppendIndexes(header, indexes), nil
	case isText || json.Valid([]byte(latest.Schema)): // a registry omits the type of an Avro schema
		return nil, fmt.Errorf("the latest version does not declare the message %s", s.Message)
	}
	return append(header, s.Place...), nil
}

// request is the body of a lookup or registration.
type request struct {
	Schema     string      `json:"schema"`
	Type       string      `json:"schemaType,omitempty"` // empty: Avro
	References []reference `json:"references,omitempty"`
}

type reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// textHeader returns the header for a schema that the plan has as text.
func (r *Registry) textHeader(ctx context.Context, subject string, s *plan.Schema) ([]byte, error) {
	resolved := map[string]reference{}
	var build func(text string, uses []string) (request, error)
	build = func(text string, uses []string) (request, error) {
		req := request{Schema: text}
		if s.Kind == "json" {
			req.Type = string(schema.JSON)
		}
		for _, ref := range s.References {
			if _, done := resolved[ref.Name]; done || !slices.Contains(uses, ref.Name) {
				continue
			}
			inner, err := build(ref.Text, ref.Uses)
			if err != nil {
				return req, err
			}
			subject := cmp.Or(ref.Subject, ref.Name)
			version, err := r.version(ctx, subject, inner)
			if err != nil {
				return req, fmt.Errorf("referenced subject %s: %w", subject, err)
			}
			resolved[ref.Name] = reference{ref.Name, subject, version}
		}
		for _, name := range uses {
			req.References = append(req.References, resolved[name])
		}
		return req, nil
	}
	req, err := build(s.Text, s.Uses)
	if err != nil {
		return nil, err
	}
	found, err := r.ensure(ctx, subject, req)
	if err != nil {
		return nil, err
	}
	return schema.AppendHeader(nil, *found.ID), nil
}

// ensure looks a schema up and registers it if that fails, so an account that can only read works with a registered
// schema.
func (r *Registry) ensure(ctx context.Context, subject string, req request) (*response, error) {
	found, lookupErr := r.call(ctx, http.MethodPost, subject, "", req)
	if _, refused := errors.AsType[*client.StatusError](lookupErr); !refused {
		return found, lookupErr
	}
	found, err := r.call(ctx, http.MethodPost, subject, "/versions", req)
	if err == nil || !hasStatus(lookupErr, http.StatusNotFound) {
		return found, err
	}
	if found, err := r.call(ctx, http.MethodPost, subject, "?normalize=true", req); err == nil {
		return found, nil // it was registered in normalized form
	}
	return nil, fmt.Errorf("the schema is not registered, and registering it failed: %w", err)
}

// version is like ensure, but returns the schema's version, which the response to a registration can lack.
func (r *Registry) version(ctx context.Context, subject string, req request) (int, error) {
	found, err := r.ensure(ctx, subject, req)
	if err == nil && found.Version == 0 {
		found, err = r.call(ctx, http.MethodPost, subject, "", req)
	}
	if err != nil {
		return 0, err
	}
	return found.Version, nil
}
