package ledger

// gap classifies the differences between what one stream sent and one reader saw. The caller holds the locks of both.
type gap struct {
	reader   *Reader
	part     *readerPart
	stream   *Stream
	set      *spans
	aborted  *spans // offsets of aborted transactions, which read_committed readers skip
	logStart int64
	found    *examples

	lost, unseen, phantom, abortedReads int64
	expired                             spans // sequences; their offsets are meaningless
	expiredSkipped                      int64 // the part of expired that the reader moved past
}

// missing classifies the acknowledged sequences [lo, hi), which the reader did not see. They lie in one acknowledged
// span and one gap, so they share one verdict, except for a prefix that retention may have deleted.
func (g *gap) missing(lo, hi int64) {
	run, _ := g.stream.acked.find(lo)
	below, above := g.set.around(lo)
	passed := above.lo < above.hi
	if run.offHi >= 0 {
		passed = hi < run.hi || run.offHi < g.part.end()
	}
	left, uncertain := g.retained(run, lo, hi, below, above)
	if end := hi - left - uncertain; lo < end {
		g.expired.runs = append(g.expired.runs, span{lo: lo, hi: end})
		if passed || g.part.end() > g.logStart {
			g.expiredSkipped += end - lo
		}
	}
	g.unseen += uncertain
	lo = hi - left
	if !passed && !g.part.complete {
		g.unseen += left
		return
	}
	g.lost += left
	for seq := lo; seq < hi && !g.found.full(Lost); seq++ { // an example may cost a search of the window
		g.found.add(g.example(seq))
	}
}

// retained returns how many of the missing sequences [lo, hi) were at or above the log start offset, always a suffix,
// and for how many before those this is uncertain. below and above are the adjacent spans that the reader saw, if any.
func (g *gap) retained(run span, lo, hi int64, below, above span) (left, uncertain int64) {
	start, all := g.logStart, hi-lo
	// with duplicates, the neighbors may have been read at other offsets than were acknowledged
	once := g.part.counts.duplicates == 0
	switch {
	// the topic was re-created, so retention did not delete them
	case start <= 0, run.offHi >= 0 && run.offHi/IncarnationStride < start/IncarnationStride:
		return all, 0
	case run.offHi < 0:
		_, next := g.stream.acked.around(run.hi)
		switch {
		case above.lo < above.hi && above.offLo <= start, next.lo < next.hi && next.offHi >= 0 && next.offLo <= start:
			return 0, 0
		case g.reader.topic.opts.Processed: // processed records never have a known offset
			return all, 0
		}
		return 0, all
	case run.offHi < start:
		return 0, 0
	case run.offLo >= start:
		return all, 0
	case run.offHi-run.offLo == run.hi-1-run.lo: // the span's offsets are contiguous
		return min(max(hi-run.lo-(start-run.offLo), 0), all), 0
	}
	if once && lo > run.lo && below.offHi >= start {
		return all, 0
	}
	end, next := run.offHi+1, run.offHi+1
	if hi < run.hi {
		next = min(next, above.offLo)
	}
	if once {
		end = next
	}
	left, uncertain = g.search(lo, hi, start, next, end)
	if hi == run.hi { // the last sequence's offset is known
		left = max(left, 1)
	}
	return left, min(uncertain, all-left)
}

// search uses fingerprints to count the sequences in [lo, hi) that were at offsets [start, end). Where the fingerprints
// are evicted, each offset before next that the reader found empty may have held one. For a read_uncommitted reader,
// such an offset is a loss, of this stream or another.
func (g *gap) search(lo, hi, start, next, end int64) (left, uncertain int64) {
	w := g.reader.topic.windows[g.stream.partition]
	evicted := min(max(w.since(), start), end)
	left = w.last(g.stream.producer, hi, hi-lo, evicted, end)
	empty := spans{}
	if until := min(evicted, next); until > start {
		empty.runs = []span{{lo: start, hi: until}}
	}
	empty.minus(&g.part.offsets, func(lo, hi int64) {
		hole := spans{runs: []span{{lo: lo, hi: hi}}}
		hole.minus(g.aborted, func(lo, hi int64) { uncertain += hi - lo })
	})
	uncertain = min(uncertain, hi-lo-left)
	if !g.reader.committed {
		return left + uncertain, 0
	}
	return left, uncertain
}

func (g *gap) example(seq int64) Example {
	e := Example{
		Kind: Lost, Topic: g.reader.topic.name, Partition: g.stream.partition, Producer: g.stream.producer,
		Sequence: seq, Offset: -1, Other: -1,
		Reader: g.reader.name, Text: "acknowledged but missing",
	}
	run, ok := g.stream.acked.find(seq)
	if off, known := run.offsetOf(seq); ok && known {
		e.Offset = off
	} else if off, ok := g.reader.topic.windows[g.stream.partition].find(fingerprint(g.stream.producer, seq)); ok {
		e.Offset = off
	}
	return e
}

// rejected counts sequences that were read although the broker rejected them.
func (g *gap) rejected(lo, hi int64) {
	g.phantom += hi - lo
	g.unexpected(lo, hi, Phantom, "the broker rejected this record")
}

// abortedRead counts sequences of aborted transactions that a read_committed reader received.
func (g *gap) abortedRead(lo, hi int64) {
	g.abortedReads += hi - lo
	g.unexpected(lo, hi, AbortedRead, "its transaction was aborted")
}

// unexpected adds examples of sequences that the reader should not have seen.
func (g *gap) unexpected(lo, hi int64, kind Kind, text string) {
	for seq := lo; seq < min(hi, lo+int64(g.found.limit)); seq++ {
		run, _ := g.set.find(seq)
		off, known := run.offsetOf(seq)
		if !known {
			off = -1
		}
		g.found.add(Example{
			Kind: kind, Topic: g.reader.topic.name, Partition: g.stream.partition, Producer: g.stream.producer,
			Sequence: seq, Offset: off, Other: -1,
			Reader: g.reader.name, Text: text,
		})
	}
}
