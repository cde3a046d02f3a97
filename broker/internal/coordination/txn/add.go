package txn

import "slices"

// onAdd handles AddPartitionsToTxn, which a V1 client sends before it writes to a partition.
func (t *Txn) onAdd(e Add) {
	done := func(err error) { t.respond(e.Ticket, AddResult{err}) }
	if err := t.checkAdd(e.Producer); err != nil {
		t.reject(e.Producer, err, done)
		return
	}
	switch {
	case t.pending != nil || t.meta.State.prepared():
		done(ErrConcurrent)
	case t.meta.State == Ongoing && t.meta.hasAll(e.Partitions):
		t.confirm(done)
	default:
		t.add(e.Partitions, e.Version, done)
	}
}

func (t *Txn) checkAdd(producer Producer) error {
	m := &t.meta
	switch {
	case t.lost != nil:
		return t.lost
	case t.fresh, t.restored: // no producer ID is valid, not even "none" while the first Init is in progress
		return ErrInvalidMapping
	// the client has its EndTxn response and continues before the markers are written
	case m.State.prepared() && producer == m.clientProducer():
		return nil
	case producer.ID != m.ID:
		return ErrInvalidMapping
	case producer.Epoch != m.Epoch:
		return ErrFenced
	}
	return nil
}

func (t *Txn) add(parts []TopicPartition, version int16, done func(error)) {
	m := t.meta
	if m.State != Ongoing {
		m.StartedMs = t.nowMs()
	}
	m.State, m.Version, m.Partitions = Ongoing, version, m.with(parts)
	if sizeOf(&m) > t.limits.MaxRecordBytes {
		done(ErrTooManyPartitions)
		return
	}
	if err := t.admitPartitions(len(m.Partitions)); err != nil {
		done(err)
		return
	}
	t.write(m, done)
}

// onAdmit admits appends to partitions of the transaction (KIP-890).
func (t *Txn) onAdmit(e Admit) {
	if err := t.checkAdd(e.Producer); err != nil {
		t.respond(e.Ticket, e.rejectAll(err))
		return
	}
	ending := t.meta.State.prepared() || t.pending != nil && (t.pending.next.State.prepared() || t.pending.tombstone ||
		t.pending.rerun != nil)
	switch {
	case !ending && t.meta.State == Ongoing && t.meta.hasAll(e.Partitions):
		t.admit(e)
	case e.Implicit && (ending || t.pending != nil):
		t.park(e)
	case e.Implicit:
		t.add(e.Partitions, 2, func(err error) {
			if err != nil {
				t.respond(e.Ticket, e.rejectAll(err))
				return
			}
			t.admit(e)
		})
	case ending:
		t.respond(e.Ticket, e.rejectAll(ErrConcurrent))
	default:
		t.admit(e)
	}
}

// admit admits the requested partitions that are in the transaction.
func (t *Txn) admit(e Admit) {
	errs := make([]error, len(e.Partitions))
	for i, p := range e.Partitions {
		if t.meta.State != Ongoing || !t.meta.has(p) {
			errs[i] = ErrAbortable
		}
	}
	t.respond(e.Ticket, AdmitResult{errs})
}

// rejectAll fails every requested partition with err.
func (e Admit) rejectAll(err error) AdmitResult {
	return AdmitResult{slices.Repeat([]error{err}, len(e.Partitions))}
}

// park makes an Admit wait for a pending transition or for the previous transaction's markers.
func (t *Txn) park(e Admit) {
	if len(t.parked) >= t.limits.MaxParked {
		t.respond(e.Ticket, e.rejectAll(ErrConcurrent))
		return
	}
	if e.deadline.IsZero() {
		e.deadline = t.now.Add(t.limits.AdmitWait)
	}
	t.parked = append(t.parked, e)
}

// unpark retries the parked requests after a state change. Those that must still wait keep their order.
func (t *Txn) unpark() {
	if t.pending != nil && len(t.parked) > 0 && t.lost == nil {
		return
	}
	all := t.parked
	t.parked = nil
	for _, e := range all {
		t.onAdmit(e)
	}
}

// expireParked fails the parked requests whose deadline has passed.
func (t *Txn) expireParked() {
	n := 0
	for n < len(t.parked) && !t.now.Before(t.parked[n].deadline) {
		t.respond(t.parked[n].Ticket, t.parked[n].rejectAll(ErrConcurrent))
		n++
	}
	t.parked = slices.Delete(t.parked, 0, n)
}
