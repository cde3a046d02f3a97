package group

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/base/loglimit"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
	"github.com/streambus/streambus/engine"
)

// The records of one step are one batch, whose size the log limits. A retry cannot help, so the error is ErrMaxSize. A classic
// group has all its members in one record: it refuses the member that would not fit, and the others continue.

// Upper bounds of the fixed-size fields, and of the strings that are not known yet.
const (
	classicRecordOverhead = 1 << 10
	classicMemberOverhead = 20
)

// storedBytes returns the size of a member in its group's record, without its assignment. The group has yet to select one of
// the protocols, so the smallest counts.
func storedBytes(ident Identity, clientID, clientHost string, protocols []Protocol) int {
	least := 0
	for i, p := range protocols {
		if i == 0 || len(p.Metadata) < least {
			least = len(p.Metadata)
		}
	}
	return classicMemberOverhead + len(ident.Member) + len(ident.Instance) + len(clientID) + len(clientHost) + least
}

// admitJoinRecord checks that a classic group's record has room for a member. Errors: ErrMaxSize.
func (c *core) admitJoinRecord(j Join) error {
	if c.classic == nil {
		return nil
	}
	size := storedBytes(Identity{cmp.Or(j.Identity.Member, j.NewID), j.Identity.Instance}, j.ClientID, j.ClientHost, j.Protocols)
	for _, m := range c.classic.members.order {
		if m.Member != j.Identity.Member && (m.Instance == "" || m.Instance != j.Identity.Instance) {
			size += storedBytes(m.Identity, m.clientID, m.clientHost, m.protocols) + len(m.assignment)
		}
	}
	return c.admitRecord(size)
}

// admitSyncRecord checks that a classic group's record has room for the leader's assignments. Errors: ErrMaxSize.
func (c *core) admitSyncRecord(s Sync) error {
	size := 0
	for _, m := range c.classic.members.order {
		size += storedBytes(m.Identity, m.clientID, m.clientHost, nil) + len(m.metadata(c.classic.rebalance.protocol)) +
			len(s.Assignments[m.Member])
	}
	return c.admitRecord(size)
}

func (c *core) admitRecord(members int) error {
	size, limit := classicRecordOverhead+len(c.id)+members, c.limits.MaxBatchBytes()
	if size <= limit {
		return nil
	}
	return c.tooLarge(fmt.Errorf("its record would have %d bytes, and the limit is %d", size, limit))
}

// tooLarge warns of a group that cannot be stored, and returns the error for its clients.
func (c *core) tooLarge(cause error) error {
	err := fmt.Errorf("%w: %v; raise max.message.bytes of __consumer_offsets, or use fewer members or topics", ErrMaxSize, cause)
	if c.warned == nil {
		c.warned = new(loglimit.Interval)
	}
	if c.warned.Due(time.Now(), logWindow) {
		c.limits.Log.warn("refusing requests of a group that is too large to store", c.id, err)
	}
	return err
}

// clientError returns what a client is told about a failed write: ErrNotAvailable, unless a retry cannot succeed.
func clientError(err error) error {
	if errors.Is(err, ErrMaxSize) || errors.Is(err, record.ErrRecord) {
		return err
	}
	return ErrNotAvailable
}

// refusal is the log's refusal of a group's unsaved records for their size.
type refusal struct {
	err   error // nil if there is none
	limit int   // Limits.MaxBatchBytes then
}

// noteRefusal records a write error if it is a refusal, and returns the error for the responses. The caller holds mu.
func (e *entry) noteRefusal(err error) error {
	e.refused = (refusal{})
	if errors.Is(err, engine.ErrTooLarge) {
		e.refused = refusal{e.group.tooLarge(err), e.group.limits.MaxBatchBytes()}
		return e.refused.err
	}
	return err
}
