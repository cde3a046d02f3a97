package api

import (
	"context"
	"errors"
	"fmt"

	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/replicas/topics/admit"
	"github.com/streambus/streambus/engine/batch"
)

// Schemas is the schema registry, for topics that validate schema IDs.
type Schemas interface {
	// Validate calls attempt with the check for one batch, and again if that lacked something that the registry got within
	// wait. It returns an error if the registry is unavailable; otherwise the result of the last attempt stands.
	Validate(t *topics.Topic, attempt func(admit.Check) error, wait func(func(context.Context))) error
}

var errNoRegistry = errors.New("cannot validate the schema ID because the schema registry is unavailable")

// admitWithSchemas is Admit for a topic with schema validation.
func admitWithSchemas(r *request, t *topics.Topic, b batch.Batch) (out batch.Batch, err error) {
	attempt := func(check admit.Check) error {
		out, err = t.Rules.AdmitChecked(b, r.s.admitTime(), check)
		return err
	}
	if unavailable := r.s.Schemas.Validate(t, attempt, r.wait); unavailable != nil {
		return nil, fmt.Errorf("%w: %v", errNoRegistry, unavailable)
	}
	return out, err
}
