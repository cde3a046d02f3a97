package txn

import "github.com/streambus/streambus/engine/batch"

// onEnd commits or aborts. The client gets its response as soon as the outcome is durable; the markers follow.
//
// Under V1 the epoch is constant, so only the state identifies a retry. Under V2 each transaction bumps the epoch
// (KIP-890): the previous epoch marks a retry and the current epoch a new request. For states other than Ongoing:
//
//	                   V1                   V2, retry                 V2, current epoch
//	                   commit    abort      commit      abort         commit    abort
//	Empty              state     state      fenced      fenced        state     bump epoch
//	CompleteCommit     ok        state      ok          state         state     bump epoch
//	CompleteAbort      state     ok         fenced      ok            state     bump epoch
//	PrepareCommit      retry     state      retry       state         retry     retry
//	PrepareAbort       state     retry      fenced      retry         retry     retry
//
// "state" is ErrInvalidState, "fenced" is ErrFenced and "retry" is ErrConcurrent. Any other epoch is fenced. Under V1,
// "ok" first rewrites the record (confirm).
//
// A V2 commit that finds an abort arrived after the transaction timed out. It is fenced, because ErrInvalidState would
// be fatal to a correct application (KAFKA-20785). Kafka fences the current epoch while the previous transaction is
// still completing; this coordinator asks for a retry, since it has just issued that epoch to the client.
func (t *Txn) onEnd(e End) {
	done := func(err error) {
		if err != nil {
			t.respond(e.Ticket, EndResult{None, err})
			return
		}
		t.respond(e.Ticket, EndResult{Producer: t.meta.clientProducer()})
	}
	retry, err := t.checkEnd(e)
	switch state := t.meta.State; {
	case err != nil:
		t.reject(e.Producer, err, done)
	case state == Ongoing:
		t.prepare(e, done)
	case retry && e.Commit && (state == PrepareAbort || state == CompleteAbort):
		done(ErrFenced)
	case retry:
		done(retriedEnd(state, e.Commit))
	case e.Version < 2:
		if err := retriedEnd(state, e.Commit); err != nil {
			done(err)
			return
		}
		t.confirm(done)
	case state.prepared():
		done(ErrConcurrent)
	case e.Commit:
		done(ErrInvalidState)
	default:
		t.prepare(e, done)
	}
}

// checkEnd validates the producer ID and epoch, and reports whether the request is a retry.
func (t *Txn) checkEnd(e End) (retry bool, err error) {
	m := &t.meta
	switch {
	case t.lost != nil:
		return false, t.lost
	case t.fresh, t.restored: // as in checkAdd
		return false, ErrInvalidMapping
	}
	// Only a V2 transaction bumps the epoch when it ends. After a V1 transaction, the previous epoch belongs to a
	// fenced producer, which must not learn the current one. (Kafka does not check this.)
	if e.Version >= 2 && m.Version >= 2 {
		bumped := e.Producer.ID == m.ID && e.Producer.Epoch+1 == m.Epoch
		rotated := e.Producer.ID == m.PreviousID && e.Producer.ID != m.ID && e.Producer.Epoch == lastEpoch && m.Epoch == 0
		retry = bumped && (m.State.prepared() || completed(m.State)) || rotated && completed(m.State)
		if m.clientProducer().Epoch == MaxEpoch {
			retry = false // fenced with MaxEpoch, which no client may use
		}
	}
	switch {
	case retry:
	case e.Version >= 2 && m.State.prepared() && e.Producer == m.clientProducer(): // the next transaction, too early
	case e.Producer.ID != m.ID:
		return false, ErrInvalidMapping
	case e.Producer.Epoch != m.Epoch:
		return false, ErrFenced
	}
	if t.pending != nil {
		return false, ErrConcurrent
	}
	return retry, nil
}

func completed(s State) bool { return s == CompleteCommit || s == CompleteAbort }

// retriedEnd returns the result of a retried EndTxn, which must request the outcome already decided.
func retriedEnd(s State, commit bool) error {
	switch {
	case s == CompleteCommit && commit || s == CompleteAbort && !commit:
		return nil
	case s == PrepareCommit && commit || s == PrepareAbort && !commit:
		return ErrConcurrent
	}
	return ErrInvalidState
}

func (t *Txn) prepare(e End, done func(error)) {
	m := t.meta
	m.State, m.Version, m.NextID = PrepareAbort, e.Version, batch.NoProducerID
	if e.Commit {
		m.State = PrepareCommit
	}
	if e.Version >= 2 {
		if exhausted(m.Epoch) {
			id, ok := t.takeProducerID(e, done)
			if !ok {
				return
			}
			m.NextID = id
		}
		m.LastEpoch, m.Epoch = m.Epoch, min(m.Epoch, lastEpoch)+1
	}
	if t.meta.State != Ongoing {
		m.StartedMs = t.nowMs() // an abort without a transaction (V2 only)
	}
	t.write(m, func(err error) {
		done(err)
		if err == nil {
			t.startMarkers()
		}
	})
}

// startMarkers starts writing the markers of a prepared transaction. Repeating it is safe: duplicate markers are
// harmless.
func (t *Txn) startMarkers() {
	t.markers = make(map[TopicPartition]markerState, len(t.meta.Partitions))
	for _, p := range t.meta.Partitions {
		t.markers[p] = markerUnsent
	}
	t.sendMarkers()
}

// sendMarkers sends the outstanding markers that are not in flight.
func (t *Txn) sendMarkers() {
	for _, p := range t.meta.Partitions {
		s, ok := t.markers[p]
		if !ok || s == markerSent {
			continue
		}
		t.markers[p] = markerSent
		t.emit(SendMarker{Partition: p, Producer: t.meta.Producer, Commit: t.meta.State == PrepareCommit, EpochBumped: t.meta.Version >= 2})
	}
	if len(t.markers) == 0 {
		t.complete()
	}
}

func (t *Txn) onMarkerWritten(e MarkerWritten) {
	if t.lost != nil {
		return
	}
	if !t.meta.State.prepared() || t.markers[e.Partition] != markerSent {
		panic("txn: MarkerWritten without a marker in flight to " + e.Partition.Topic)
	}
	if e.Err != nil {
		t.markers[e.Partition] = markerUnsent
		t.scheduleRetry()
		return
	}
	delete(t.markers, e.Partition)
	if len(t.markers) == 0 {
		t.complete()
	}
}

// complete records that all markers are written.
func (t *Txn) complete() {
	m := t.meta
	m.State = CompleteAbort
	if t.meta.State == PrepareCommit {
		m.State = CompleteCommit
	}
	m.Producer, m.NextID, m.Partitions = m.clientProducer(), batch.NoProducerID, nil
	t.write(m, func(err error) {
		if err != nil {
			t.scheduleRetry()
		}
	})
}
