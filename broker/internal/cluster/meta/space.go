package meta

import "slices"

// SetSpaceCheck sets the check of disk space for the changes that clients can repeat at will. It must refuse n more bytes
// before the journal does, so that a topic can still be deleted.
func (s *Store) SetSpaceCheck(check func(n int64) error) { s.space.Store(&check) }

// repeatable is the changes that the space check limits. Clients can make the others only as often as they undo one of
// these, or rarely.
var repeatable = []kind{topicCreated, topicChanged, partitionsSet, brokerSettings, groupSettings, clientQuotas, scramSet, aclsCreated}

// checkSpace applies the space check to the records of one change.
func (w *writer) checkSpace(recs []record) error {
	check := w.space.Load()
	if check == nil || !slices.Contains(repeatable, recs[0].kind) || recs[0].holdsLosses() {
		return nil
	}
	if _, partitions := w.Image().growth(&recs[0]); partitions < 0 { // rolls back partitions that did not fit
		return nil
	}
	data, err := appendRecords(nil, recs)
	if err != nil {
		return err
	}
	return (*check)(int64(len(data)))
}
