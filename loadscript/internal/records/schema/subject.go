package schema

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/shape"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/wire/client/registryclient"
	"github.com/streambus/streambus/wire/schema"
)

// ErrNoSubject reports a subject that the registry does not have.
var ErrNoSubject = errors.New("the registry has no such subject")

// Latest returns the latest version of a subject, with the schemas that it references.
func (r *Registry) Latest(ctx context.Context, name string) (plan.Subject, error) {
	defer r.client.Close()
	latest, err := r.result(r.client.Version(ctx, name, registryclient.Latest))
	if registryclient.IsMissing(err) {
		err = ErrNoSubject
	}
	var s plan.Subject
	if err == nil {
		latest.Subject = name
		s, _, err = r.complete(ctx, name, latest)
	}
	if err != nil {
		return s, fmt.Errorf("subject %s: %w", name, err)
	}
	return s, nil
}

// complete fetches the references of v, and returns it as the subject that a script knows by the given name.
func (r *Registry) complete(ctx context.Context, name string, v registryclient.Version) (plan.Subject, []registryclient.Import, error) {
	kind, err := schema.ParseType(string(v.Type))
	if err != nil {
		return plan.Subject{}, nil, err
	}
	imports, err := registryclient.Imports(v, func(subject string, version int) (registryclient.Version, error) {
		return r.result(r.client.Version(ctx, subject, version))
	})
	s := plan.Subject{Name: name, ID: uint32(v.ID), Kind: strings.ToLower(string(kind)), Text: v.Schema}
	for _, i := range imports {
		if !slices.ContainsFunc(s.References, func(ref plan.Reference) bool { return ref.Name == i.Name }) {
			s.References = append(s.References, plan.Reference{Name: i.Name, Subject: i.Version.Subject, Text: i.Version.Schema})
		}
	}
	return s, imports, err
}

// Layout describes the decoded records of a subject's latest version. It returns nil for a JSON Schema, and if the registry
// lacks or denies the subject.
func (r *Registry) Layout(ctx context.Context, subject string) (shape.Layout, error) {
	defer r.client.Close()
	latest, err := r.result(r.client.Version(ctx, subject, registryclient.Latest))
	if isRefusal(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	_, imports, err := r.complete(ctx, subject, latest)
	if err != nil {
		return nil, err
	}
	parsed, err := registryclient.Parse(latest, imports)
	if err != nil {
		return nil, err
	}
	return parsed.Layout(), nil
}
