package mirror

import (
	"context"
	"fmt"
	"time"
)

// usersInterval is how often a running mirror compares the users.
const usersInterval = time.Minute

// compareUsers names and counts the SCRAM users that the target lacks. It is a courtesy: a cluster need not list its users.
func (m *mirror) compareUsers(ctx context.Context) {
	if time.Since(m.usersCompared) < usersInterval {
		return
	}
	m.usersCompared = time.Now()
	missing, err := m.missingUsers(ctx)
	if err != nil {
		m.progress.update(func(s *Status) { s.MissingUsers = -1 })
		return
	}
	m.progress.update(func(s *Status) { s.MissingUsers = len(missing) })
	if len(missing) > 0 {
		m.progress.note(fmt.Sprintf("passwords cannot be mirrored; create these users with `streambus user create NAME`: %s", missing))
	}
}

// missingUsers returns the SCRAM users of the source that the target lacks, sorted.
func (m *mirror) missingUsers(ctx context.Context) (missing []string, err error) {
	source, err := m.source.scramUsers(ctx)
	if err != nil {
		return nil, err
	}
	target, err := m.target.scramUsers(ctx)
	if err != nil {
		return nil, err
	}
	for _, u := range source.Sorted() {
		if _, ok := target[u.User]; !ok {
			missing = append(missing, u.User)
		}
	}
	return missing, nil
}
