package api

import (
	"context"
	"errors"
	"fmt"

	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/broker/internal/topics/admit"
	"github.com/streambus/streambus/engine/batch"
)

// Schemas is the schema registry, for topics that validate schema IDs.
type Schemas interface {
	// Validator returns the check for one batch. It reads only the local state of the registry, and sets missed if it
	// rejects a record that a newer state might accept.
	Validator(t *topics.Topic, missed *bool) admit.Check
	// Barrier returns when the local state has every write that was acknowledged before the call.
	Barrier(ctx context.Context) error
	// Rejected counts a batch with invalid records.
	Rejected()
}

var errNoRegistry = errors.New("cannot validate the schema ID because the schema registry is unavailable")

// admitWithSchemas is Admit for a topic with schema validation. It rejects an unknown schema only after a barrier,
// because the producer may have registered it through another broker a moment ago.
func admitWithSchemas(r *request, t *topics.Topic, b batch.Batch) (batch.Batch, error) {
	var missed bool
	out, err := t.Rules.AdmitChecked(b, r.s.Now().UnixMilli(), r.s.Schemas.Validator(t, &missed))
	if missed {
		r.wait(func(ctx context.Context) { err = r.s.Schemas.Barrier(ctx) })
		if err != nil {
			return nil, fmt.Errorf("%w: %v", errNoRegistry, err)
		}
		out, err = t.Rules.AdmitChecked(b, r.s.Now().UnixMilli(), r.s.Schemas.Validator(t, &missed))
	}
	if errors.Is(err, admit.ErrRecord) {
		r.s.Schemas.Rejected()
	}
	return out, err
}
