package tier

import (
	"cmp"
	"slices"

	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// txnEnds describes each transactional producer's last batch in an object.
type txnEnds map[batch.ProducerID]txnEnd

type txnEnd struct {
	offset  batch.Offset
	epoch   batch.ProducerEpoch
	marker  bool
	aborted bool
}

func (ends txnEnds) add(b batch.Batch) {
	if b.Transactional() {
		ends[b.ProducerID()] = txnEnd{offset: b.BaseOffset(), epoch: b.ProducerEpoch(), marker: b.Control()}
	}
}

func (ends txnEnds) abort(a engine.AbortedTxn) {
	if e, ok := ends[a.ProducerID]; ok && a.First <= e.offset && e.offset < a.Last {
		e.aborted = true
		ends[a.ProducerID] = e
	}
}

// after returns the transactions that are open after the object, given those that were open before it.
func (ends txnEnds) after(before []format.OpenTxn) []format.OpenTxn {
	open := slices.DeleteFunc(slices.Clone(before), func(t format.OpenTxn) bool {
		_, wrote := ends[t.ProducerID]
		return wrote
	})
	for id, e := range ends {
		if !e.marker {
			open = append(open, format.OpenTxn{ProducerID: id, Epoch: e.epoch, Aborted: e.aborted})
		}
	}
	slices.SortFunc(open, func(a, b format.OpenTxn) int { return cmp.Compare(a.ProducerID, b.ProducerID) })
	return open
}

// lacksMarker reports whether a log lacks the marker of a transaction that was open at the end of the upload. That is the
// state after an unclean election, and the coordinator sends no marker again. The partition holds back the producer's next
// transaction until then (R12).
func lacksMarker(producers []engine.ProducerState, t format.OpenTxn, uploaded batch.Offset) (coordinatorEpoch int32, lacks bool) {
	n := slices.IndexFunc(producers, func(p engine.ProducerState) bool { return p.ID == t.ProducerID })
	if n < 0 {
		return 0, true
	}
	p := producers[n]
	return max(p.Coordinator, 0), p.TxnStart != batch.NoOffset && p.TxnStart < uploaded
}
