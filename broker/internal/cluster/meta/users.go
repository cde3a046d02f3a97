package meta

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// Users changes SCRAM credentials.
type Users struct{ writer *writer }

// Users returns the operations on credentials.
func (s *Store) Users() Users { return Users{&s.writer} }

// Alter deletes and sets credentials, and returns a result for each user, sorted by name. A user with a duplicate or
// invalid change stays unchanged; the others are changed atomically.
func (x Users) Alter(ctx context.Context, upserts []ScramUpsert, deletes []ScramKey) []ScramResult {
	results := map[string]error{} // by user
	times := map[ScramKey]int{}
	for _, u := range upserts {
		times[ScramKey{u.User, u.Mechanism}]++
		results[u.User] = nil
	}
	for _, k := range deletes {
		times[k]++
		results[k.User] = nil
	}
	err := x.writer.changes(ctx, func(i *Image) ([]record, error) {
		var recs []record
		for _, k := range deletes {
			results[k.User] = errors.Join(results[k.User], deletable(i, k, times[k]))
			recs = append(recs, record{kind: scramRemoved, name: k.User, scram: Scram{Mechanism: k.Mechanism}})
		}
		for _, u := range upserts {
			c, err := u.credential()
			if times[ScramKey{u.User, u.Mechanism}] > 1 {
				err = fmt.Errorf("%w: %q", ErrDuplicate, u.User)
			}
			r := record{kind: scramSet, name: u.User, scram: c}
			if _, long := r.encode(nil); err == nil {
				err = long
			}
			results[u.User] = errors.Join(results[u.User], err)
			recs = append(recs, r)
		}
		return slices.DeleteFunc(recs, func(r record) bool { return results[r.name] != nil }), nil
	})
	var out []ScramResult
	for _, user := range slices.Sorted(maps.Keys(results)) {
		r := ScramResult{User: user, Err: results[user]}
		if r.Err == nil {
			r.Err = err
		}
		out = append(out, r)
	}
	return out
}

// FirstUsers sets credentials only if there are none yet, and reports whether it did. Errors: an invalid credential's,
// the journal's.
func (x Users) FirstUsers(ctx context.Context, all []ScramUpsert) (made bool, err error) {
	err = x.writer.changes(ctx, func(i *Image) (recs []record, err error) {
		if i.Scram.Len() > 0 {
			return nil, nil
		}
		for _, u := range all {
			c, err := u.credential()
			if err != nil {
				return nil, fmt.Errorf("user %q: %w", u.User, err)
			}
			recs = append(recs, record{kind: scramSet, name: u.User, scram: c})
		}
		made = len(recs) > 0
		return recs, nil
	})
	return made && err == nil, err
}

// LoginSecret returns Image.LoginSecret, creating it if necessary. It is persistent, because a decoy salt that changed
// at a restart would reveal that the user does not exist.
func (x Users) LoginSecret(ctx context.Context) (UUID, error) {
	err := x.writer.changes(ctx, func(i *Image) ([]record, error) {
		if i.LoginSecret != (UUID{}) {
			return nil, nil
		}
		return []record{{kind: loginSecret, id: NewUUID()}}, nil
	})
	return x.writer.Image().LoginSecret, err
}

func deletable(i *Image, k ScramKey, times int) error {
	switch {
	case k.User == "":
		return fmt.Errorf("%w: the user name is empty", ErrCredential)
	case k.Mechanism.Hash() == nil:
		return fmt.Errorf("%w: %v", ErrMechanism, k.Mechanism)
	case i.Scram.Get(k).Mechanism == 0:
		return fmt.Errorf("%w: %q has none for %v", ErrUser, k.User, k.Mechanism)
	case times > 1:
		return fmt.Errorf("%w: %q", ErrDuplicate, k.User)
	}
	return nil
}
