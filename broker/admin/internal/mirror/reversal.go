package mirror

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// reversal records that a topic of a former primary follows, or is being prepared to follow, the cluster that took over.
// It outlives the topic's incarnations.
type reversal struct {
	// Generation exceeds that of the other cluster's reversal, so of two topics that were cut over from each other, the one
	// with the higher generation took over last.
	Generation int    `json:"generation"`
	SourceID   string `json:"source_id"`
	Pending    string `json:"pending,omitempty"` // the ID of the target topic until it is compared; no mirror may continue it

	// While it is pending, these keep what no mirror brings back if the topic is deleted.
	Replicas int               `json:"replicas,omitempty"`
	Settings map[string]string `json:"settings,omitempty"`
}

func reversalKey(cluster, topic string) stateKey {
	return stateKey{Kind: kindReversal, Cluster: cluster, Name: topic}
}

// limitReversal narrows the actions of topics to what the operator can have meant. Reverse fences a topic without proof
// that it was mirrored only if that is selected by name, or if the direction is certain and a mirror would have copied it:
// the former primary may have topics of its own. mirrors are the selections on record. A topic that is skipped without an
// error is not worth a note.
func limitReversal(topics []*topic, selected selection, mirrors []selection) {
	reversed := func(t *topic) bool {
		return t.phase == phaseFollowing && t.reversal.Generation > t.theirReversal.Generation
	}
	forwards, backwards := false, false
	for _, t := range topics {
		forwards = forwards || t.phase == phaseSuperseded || t.phase == phaseReplaced || t.phase == phaseReversing || reversed(t)
		backwards = backwards || (t.phase == phaseCutOver && t.record != nil)
	}
	for _, t := range topics {
		named := slices.Contains(selected.literals(), t.name)
		covered := slices.ContainsFunc(mirrors, func(s selection) bool { return s.includes(t.name) })
		ours := covered || (len(mirrors) == 0 && selected.includes(t.name))
		unproven := t.phase == phaseUnrelated || (t.phase == phaseCutOver && t.record == nil)
		switch {
		case t.action == actionFinish && t.reversalDue():
		case t.deletedBeforeCutover():
			t.action, t.err = actionSkip, nil
		case reversed(t):
			t.action = actionNone
		case t.action == actionFinish && named:
			t.fail(fmt.Errorf("topic %s has not been cut over from this cluster to the source", t.name))
		case t.action == actionFinish: // it is a mirror's business
			t.action = actionSkip
		case t.phase == phaseStopped || t.phase == phaseDeleted || t.phase == phaseRecreated:
			t.err = errors.New("left as it is, because it is a mirror topic that does not follow the source")
		case named:
			if unproven {
				t.action = actionReplace
			}
		case (unproven || t.phase == phaseUnknown) && !ours && !t.describesSource() && !t.reversalDue():
			t.action, t.err = actionSkip, errors.New("left as it is, because no mirror has selected it")
		case unproven && covered && forwards && !backwards:
			t.action = actionReplace
		case unproven || (t.phase == phaseReplaced && backwards):
			t.fail(fmt.Errorf("topic %[1]s still accepts producers, and the source may lack its records; if it is not this "+
				"cluster's own, --topic %[1]s fences and saves it", t.name))
		}
	}
}

// noCutover stands for the offset of a cutover that recorded none.
const noCutover = -1

// prefixCheck decides whether a former primary's log is a prefix of the new primary's, from the batch before the cutover on.
type prefixCheck struct {
	cutover  int64
	aborts   map[batch.ProducerID]int // markers of the old log, less those of the new one
	anchored bool                     // a batch is known to be common, and vouches for the earlier ones
	diverged bool
}

// from returns the offset at which the check of a log begins.
func (p *prefixCheck) from(old partitionLog) int64 {
	if p.cutover == noCutover {
		return max(old.start, old.end-1)
	}
	return max(old.start, min(old.end, p.cutover)-1)
}

// add compares the old log's next batch with its counterpart, which may be nil.
func (p *prefixCheck) add(b, counterpart batch.Batch) {
	switch {
	case identical(b, counterpart):
		p.anchored = true
	case int64(b.NextOffset()) == p.cutover && !conflicts(b, counterpart):
		p.anchored = true // retention or compaction has changed a copy of the last batch that was mirrored
	case p.anchored && tail{offset: int64(b.BaseOffset()), source: b, target: counterpart}.bothAbort():
		if p.aborts == nil {
			p.aborts = map[batch.ProducerID]int{}
		}
		p.aborts[adoptedID(b)]++
		p.aborts[adoptedID(counterpart)]--
	default:
		p.diverged = true
	}
}

// holds returns the result, after the old log's last batch.
func (p *prefixCheck) holds(old, now partitionLog) bool {
	for _, n := range p.aborts {
		if n != 0 {
			return false
		}
	}
	return !p.diverged && old.end <= now.end && (p.anchored || old.end <= max(p.cutover, now.start))
}

// adoptedID returns the producer ID that a batch has in a mirror topic.
func adoptedID(b batch.Batch) batch.ProducerID {
	header := slices.Clone(b)
	header.Adopt(0)
	return header.ProducerID()
}

// identical reports whether a counterpart, which may be nil, has the same records as b, byte for byte.
func identical(b, counterpart batch.Batch) bool {
	return counterpart != nil && b.Count() > 0 && b.LastOffset() == counterpart.LastOffset() && b.Control() == counterpart.Control() &&
		b.BaseTimestamp() == counterpart.BaseTimestamp() && bytes.Equal(b.Records(), counterpart.Records())
}

// conflicts reports whether a counterpart, which may be nil, is evidently another write than b.
func conflicts(b, counterpart batch.Batch) bool {
	if counterpart == nil || b.IsPlaceholder() || counterpart.IsPlaceholder() {
		return false
	}
	return adoptedID(b) != adoptedID(counterpart) || b.LastOffset() != counterpart.LastOffset() ||
		!tail{offset: int64(b.BaseOffset()), source: b, target: counterpart}.matches(true)
}

// A fate says why the new primary lacks a record. It names the file in which the record is saved.
type fate string

const (
	fateUnmirrored fate = "unmirrored" // consumers of the new primary have never seen it
	fateAborted    fate = "aborted"    // its transaction was aborted
	fateHistory    fate = "history"    // it was mirrored, and retention or compaction has removed it since
)

// A survey reads a former primary's log beside the new primary's, and learns what a second reading needs to know to tell
// each record's fate: where the logs diverge, and how transactions ended.
type survey struct {
	divergence int64 // the old log's own writes begin here
	first      int64 // the lowest offset that has something to save
	bytes      int64
	conflict   bool // the logs have had different writes at one offset

	open map[batch.ProducerID]*txnRange
	txns map[batch.ProducerID][]txnRange // those whose outcome decides their fate, by offset
}

type txnRange struct {
	first, last int64
	incomplete  bool // the new primary lacks some of its batches
	fate        fate
}

func newSurvey(divergence int64) *survey {
	return &survey{divergence: divergence, first: math.MaxInt64,
		open: map[batch.ProducerID]*txnRange{}, txns: map[batch.ProducerID][]txnRange{}}
}

// add takes the old log's next batch and its counterpart, which may be nil.
func (s *survey) add(b, counterpart batch.Batch) {
	base, id, common := int64(b.BaseOffset()), b.ProducerID(), identical(b, counterpart)
	s.bytes += int64(len(b))
	if !common && conflicts(b, counterpart) {
		s.divergence, s.conflict = min(s.divergence, base), true
	} else if common && !s.conflict { // a mirror may have run on after the cutover had recorded its offset
		s.divergence = max(s.divergence, int64(b.NextOffset()))
	}
	txn := s.open[id]
	switch kind, isMarker := markerOf(b); {
	case b.Count() == 0:
	case b.Control():
		if isMarker && txn != nil {
			s.end(id, kind == batch.Commit, common || base < s.divergence)
		}
	case b.Transactional():
		if txn == nil {
			txn = &txnRange{first: base}
			s.open[id] = txn
		}
		txn.last, txn.incomplete = base, txn.incomplete || !common
	case !common:
		s.first = min(s.first, base)
	}
}

// end ends a transaction. The new primary has aborted one whose marker was not mirrored, even if it has all the records.
func (s *survey) end(id batch.ProducerID, committed, mirrored bool) {
	txn := *s.open[id]
	delete(s.open, id)
	switch {
	case committed && !mirrored:
		txn.fate = fateUnmirrored
	case !txn.incomplete:
		return
	case !committed:
		txn.fate = fateAborted
	}
	s.first = min(s.first, txn.first)
	if txn.fate != "" {
		s.txns[id] = append(s.txns[id], txn)
	}
}

// finish follows the last batch. A transaction that is still open will never commit, or only a dry run sees it.
func (s *survey) finish() {
	for id := range s.open {
		s.end(id, false, false)
	}
}

// lacking returns the records of a batch that the new primary lacks, and their fate.
func (s *survey) lacking(b, counterpart batch.Batch) ([]*kgo.Record, fate, error) {
	base, f := int64(b.BaseOffset()), fateHistory
	if base >= s.divergence {
		f = fateUnmirrored
	}
	txns := s.txns[b.ProducerID()]
	at, _ := slices.BinarySearchFunc(txns, base, func(t txnRange, base int64) int { return int(min(max(t.last-base, -1), 1)) })
	if b.Transactional() && at < len(txns) && txns[at].first <= base {
		if f = txns[at].fate; f == fateUnmirrored {
			counterpart = nil
		}
	}
	if b.Control() || identical(b, counterpart) {
		return nil, f, nil
	}
	records, err := recordsOf(b)
	if err != nil || counterpart == nil || base >= s.divergence {
		return records, f, err
	}
	theirs, err := recordsOf(counterpart)
	return slices.DeleteFunc(records, func(r *kgo.Record) bool {
		at, found := slices.BinarySearchFunc(theirs, r.Offset, func(x *kgo.Record, offset int64) int { return int(x.Offset - offset) })
		return found && sameRecord(r, theirs[at])
	}), f, err
}

func sameRecord(a, b *kgo.Record) bool {
	return reflect.DeepEqual([]any{a.Key, a.Value, a.Headers}, []any{b.Key, b.Value, b.Headers}) && a.Timestamp.Equal(b.Timestamp)
}

// recordsOf decodes a batch, whatever the outcome of its transaction.
func recordsOf(b batch.Batch) ([]*kgo.Record, error) {
	p, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &kmsg.FetchResponseTopicPartition{RecordBatches: b}, decompressor, nil)
	if p.Err == nil && !b.Control() && len(p.Records) != int(b.Count()) {
		p.Err = fmt.Errorf("it has %d of %d records", len(p.Records), b.Count())
	}
	if p.Err != nil {
		return nil, permanentf("cannot decode the batch at offset %d: %w", b.BaseOffset(), p.Err)
	}
	return p.Records, nil
}
