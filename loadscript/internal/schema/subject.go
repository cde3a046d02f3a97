package schema

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/wire/schema"
)

// ErrNoSubject reports a subject that the registry does not have.
var ErrNoSubject = errors.New("the registry has no such subject")

// Latest returns the latest version of a subject, with the schemas that it references.
func (r *Registry) Latest(ctx context.Context, name string) (plan.Subject, error) {
	defer r.client.Close()
	latest, err := r.call(ctx, http.MethodGet, name, "/versions/latest", nil)
	if hasStatus(err, http.StatusNotFound) {
		err = ErrNoSubject
	}
	var kind schema.Type
	if err == nil {
		kind, err = schema.ParseType(latest.Type)
	}
	var s plan.Subject
	if err == nil {
		s = plan.Subject{Name: name, ID: *latest.ID, Kind: strings.ToLower(string(kind)), Text: latest.Schema}
		err = r.addReferences(ctx, &s, latest.References, new([]string))
	}
	if err != nil {
		return s, fmt.Errorf("subject %s: %w", name, err)
	}
	return s, nil
}

// addReferences adds each reference after its own. seen holds the names that are added or being added.
func (r *Registry) addReferences(ctx context.Context, s *plan.Subject, references []reference, seen *[]string) error {
	for _, ref := range references {
		if slices.Contains(*seen, ref.Name) {
			continue
		}
		if *seen = append(*seen, ref.Name); len(*seen) > schema.MaxReferences {
			return fmt.Errorf("it references more than %d schemas", schema.MaxReferences)
		}
		found, err := r.call(ctx, http.MethodGet, ref.Subject, fmt.Sprintf("/versions/%d", ref.Version), nil)
		if err != nil {
			return fmt.Errorf("referenced subject %s: %w", ref.Subject, err)
		}
		if err := r.addReferences(ctx, s, found.References, seen); err != nil {
			return err
		}
		s.References = append(s.References, plan.Reference{Name: ref.Name, Subject: ref.Subject, Text: found.Schema})
	}
	return nil
}
