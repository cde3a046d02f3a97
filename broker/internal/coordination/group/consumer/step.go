package consumer

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// step holds the time, topic metadata and output records of the current event.
type step struct {
	now     time.Time
	image   *Image
	records []Record
}

// emit adds a record to the output.
func (s *step) emit(kind record.Kind, name string, v record.Value) {
	s.records = append(s.records, Record{record.Key{Kind: kind, Name: name}, v})
}

// emitTombstones deletes the records of a member ID.
func (s *step) emitTombstones(id string) {
	s.emit(record.Current, id, nil)
	s.emit(record.MemberTarget, id, nil)
	s.emit(record.Member, id, nil)
}

// emitMember writes the member's metadata record if it differs from was, and reports whether the change affects the
// target assignment.
func (s *step) emitMember(m *Member, was *record.MemberValue) (changed bool) {
	now := m.value()
	if sameMember(was, now) && m.previousEpoch >= 0 {
		return false
	}
	s.emit(record.Member, m.id, now)
	return !slices.Equal(was.Topics, now.Topics) || was.Regex != now.Regex || was.Assignor != now.Assignor || was.Rack != now.Rack
}
