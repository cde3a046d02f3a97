package ledger

// A topic may hold the output of a processing flow. It then has the same streams and sequences as the input topic, and
// each processed record must appear exactly once:
//
//	orders    0 1 2 3 4 5     consumed in transactions         stream of invoices: acked 0 1 2 3
//	invoices  0 1 2   2 3     the first 2 was aborted, which only read_committed readers can tell
//
// The offsets of output records are not recorded.

// Follow copies the streams of the input topic, which must not have more partitions than t.
func (t *Topic) Follow(from *Topic) {
	for partition, streams := range from.streams {
		for producer := range streams {
			t.Stream(producer, int32(partition))
		}
	}
}

// Processing records that the output for an input record is about to be written, possibly again. It returns false if
// the stream does not exist.
func (t *Topic) Processing(producer uint32, partition int32, seq int64) bool {
	l := t.streams[partition][producer]
	if l == nil || seq < 0 {
		return false
	}
	for {
		sent := l.sent.Load()
		if seq < sent || l.sent.CompareAndSwap(sent, seq+1) {
			return true
		}
	}
}

// Processed records that the transaction with the record was committed.
func (t *Topic) Processed(producer uint32, partition int32, seq int64) {
	l := t.streams[partition][producer]
	l.mu.Lock()
	added, _ := l.acked.insert(seq, -1)
	l.mu.Unlock()
	if added {
		t.acked.Add(1)
	}
}
