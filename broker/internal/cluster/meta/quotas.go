package meta

import (
	"context"
	"fmt"

	"github.com/streambus/streambus/broker/internal/security/quota"
)

// QuotaChange is the requested change to one entity's quotas.
type QuotaChange struct {
	Entity []quota.NamedPart
	Ops    []quota.Change
}

// AlterQuotas changes each entity's quotas independently, and returns one error or nil for each, in request order. With
// validateOnly it changes nothing. Errors: quota.ErrRequest, ErrTooLong, the journal's.
func (s *Store) AlterQuotas(ctx context.Context, changes []QuotaChange, validateOnly bool) []error {
	out := make([]error, len(changes))
	entities, times := make([]quota.Entity, len(changes)), map[quota.Entity]int{}
	for at, c := range changes {
		if entities[at], out[at] = quota.ParseEntity(c.Entity); out[at] == nil {
			times[entities[at]]++
		}
	}
	for at, c := range changes {
		e := entities[at]
		if out[at] == nil && times[e] > 1 {
			out[at] = fmt.Errorf("%w: the entity is changed twice in the request", quota.ErrRequest)
		}
		if out[at] != nil {
			continue
		}
		out[at] = s.changes(ctx, func(i *Image) ([]record, error) {
			next, err := quota.Alter(e, i.Quotas.Get(e), c.Ops)
			r := record{kind: clientQuotas, entity: e, settings: quotaTexts(next)}
			if err == nil {
				_, err = r.encode(nil)
			}
			if err != nil || validateOnly {
				return nil, err
			}
			return []record{r}, nil
		})
	}
	return out
}
