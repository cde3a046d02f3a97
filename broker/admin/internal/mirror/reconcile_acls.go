package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/internal/text"
)

// syncACLs makes the ACLs converge.
func (m *mirror) syncACLs(ctx context.Context, s *snapshot) error {
	p, err := m.observeACLs(ctx, s)
	if errors.Is(err, errNoAuthorizer) {
		return nil
	}
	if err != nil {
		return err
	}
	if p.outOfScope > 0 {
		m.progress.note(fmt.Sprintf("ACLs of the cluster itself or of other topics are not mirrored: %d", p.outOfScope))
	}
	created, failures := m.target.changeACLs(ctx, p.create, "create", kafka.CreateACLs)
	deleted, moreFailures := m.target.changeACLs(ctx, p.delete, "delete", kafka.DeleteACLs)
	for _, err := range slices.Concat(failures, moreFailures) {
		m.report("acl", err)
	}
	m.noteACLs("created on the target", created)
	m.noteACLs("deleted on the target, because they were revoked on the source", deleted)
	m.noteACLs("revoked on the target, and not created again", p.revoked)
	m.noteACLs("not mirrored, because they would deny the mirror's own principal", p.withheld)
	if len(created)+len(deleted) > 0 {
		m.found.compared = time.Time{} // access has changed
	}
	for _, a := range created {
		p.statuses[a] = aclMirrored
	}
	for _, a := range deleted {
		p.statuses[a] = ""
	}
	var entries []entry
	for a, status := range p.statuses {
		entries = append(entries, aclEntry(s.sourceCluster, a, status))
	}
	// An interrupt must not lose the record of an ACL that now exists: it could no longer be revoked.
	return m.store.write(context.WithoutCancel(ctx), entries)
}

func (m *mirror) noteACLs(event string, acls []acl) {
	names := make([]string, len(acls))
	for i, a := range acls {
		names[i] = a.String()
	}
	if len(acls) > 0 {
		m.progress.note(fmt.Sprintf("ACLs %s: %d (%s)", event, len(acls), text.Abridge(names, 5, "; ")))
	}
}
