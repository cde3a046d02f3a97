package ledger

import "fmt"

// Aborted records that the sequence's transaction was aborted, so a read_committed reader must never see it. offset is
// negative if unknown.
func (l *Stream) Aborted(seq, offset int64) {
	l.mu.Lock()
	l.aborted.insert(seq, offset)
	l.mu.Unlock()
}

// abortedIn returns the offsets of the aborted records in a partition's streams.
func abortedIn(streams map[uint32]*Stream) *spans {
	var list []span
	for _, stream := range streams {
		stream.mu.Lock()
		for _, r := range stream.aborted.runs {
			if r.offLo >= 0 {
				list = append(list, span{lo: r.offLo, hi: r.offHi + 1})
			}
		}
		stream.mu.Unlock()
	}
	return unionOf(list)
}

// Part is what a transaction wrote to one partition: the sequences [Lo, Hi) of a stream.
type Part struct {
	Stream *Stream
	Lo, Hi int64
}

// Undecided records a transaction whose EndTxn got no response. Its records keep the outcome unknown, and a
// read_committed reader must see all of them or none. The ledger retains parts. Other transactions need no record,
// because L1 covers committed ones and L8 aborted ones.
func (t *Topic) Undecided(parts []Part) {
	t.mu.Lock()
	t.undecided = append(t.undecided, parts)
	t.mu.Unlock()
}

// torn counts the undecided transactions of which a read_committed reader saw some records while others are provably
// absent.
func (r *Reader) torn(logStart []int64, found *examples) (n int64) {
	if !r.committed {
		return 0
	}
	r.topic.mu.Lock()
	defer r.topic.mu.Unlock()
	for _, parts := range r.topic.undecided {
		var seen, absent int64
		e := Example{Kind: Torn, Topic: r.topic.name, Sequence: -1, Offset: -1, Other: -1, Reader: r.name}
		for _, part := range parts {
			p := r.parts[part.Stream.partition]
			start := int64(0)
			if int(part.Stream.partition) < len(logStart) {
				start = logStart[part.Stream.partition]
			}
			p.mu.Lock()
			set, whole := p.stream(part.Stream.producer), spans{runs: []span{{lo: part.Lo, hi: part.Hi}}}
			whole.both(set, func(lo, hi int64) {
				seen += hi - lo
				run, _ := set.find(lo)
				e.Partition, e.Producer, e.Sequence = part.Stream.partition, part.Stream.producer, lo
				if off, known := run.offsetOf(lo); known {
					e.Offset = off
				}
			})
			whole.minus(set, func(lo, hi int64) {
				below, above := set.around(lo)
				switch {
				case start > 0 && (below.lo == below.hi || below.offHi < start): // retention may have removed them
				case above.lo < above.hi, p.complete:
					absent += hi - lo
				}
			})
			p.mu.Unlock()
		}
		if seen > 0 && absent > 0 {
			n++
			e.Text = fmt.Sprintf("%d records of the transaction are present and %d are missing", seen, absent)
			found.add(e)
		}
	}
	return n
}
