package ledger

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/loadscript/internal/records/stamps"
)

// Options configures a Topic. The zero value selects the defaults.
type Options struct {
	// Exclusive means that only this run writes to the topic, so a record without a stamp is corrupt rather than
	// foreign.
	Exclusive bool
	// ProbeID is the run ID of probe records, which are ignored.
	ProbeID uint64
	// Window is the number of newest offsets per partition that L6 checks, at 4 bytes each. The default is 1 Mi for the
	// whole topic, and at least 64 Ki per partition.
	Window int
	// Compacted means that the log cleaner may remove a record once a later one has the same key.
	Compacted bool
	// Shared means that other processes also produce for this run, so unknown producers are expected (state.go).
	Shared bool
	// Processed means that the records are derived from another topic, in transactions that may abort and be retried
	// (process.go).
	Processed bool
	// Examples is the number of examples of each kind in a verdict. The default is 10.
	Examples int
}

// IncarnationStride separates the offset ranges of a topic's incarnations. When a topic is re-created during a run, its
// offsets restart at 0, and callers add a further multiple of the stride to them. Examples show the broker's offsets.
const IncarnationStride = 1 << 48

const (
	defaultWindow   = 1 << 20
	minWindow       = 64 << 10
	defaultExamples = 10
)

// Topic is the ledger of one topic. Add streams and readers before records flow; after that, all methods are safe for
// concurrent use.
type Topic struct {
	name    string
	runID   uint64
	opts    Options
	streams []map[uint32]*Stream // by partition, then producer
	windows []*window
	readers []*Reader
	acked   atomic.Int64
	keyed   []keys // by partition; nil unless the topic is compacted

	shareGroups []*ShareGroup

	mu           sync.Mutex
	inconsistent int64 // found in acknowledgements; mu guards this and the fields below
	undecided    [][]Part
	examples     examples
}

// NewTopic returns the ledger of a topic for the run or scenario with the given ID.
func NewTopic(name string, partitions int32, runID uint64, opts Options) *Topic {
	if opts.Window == 0 {
		opts.Window = max(defaultWindow/max(int(partitions), 1), minWindow)
	}
	if opts.Examples == 0 {
		opts.Examples = defaultExamples
	}
	t := &Topic{name: name, runID: runID, opts: opts, examples: examples{limit: opts.Examples}}
	if opts.Compacted {
		t.keyed = make([]keys, partitions)
		for p := range t.keyed {
			t.keyed[p].last = map[uint64]newest{}
		}
	}
	for range partitions {
		t.streams = append(t.streams, map[uint32]*Stream{})
		t.windows = append(t.windows, &window{pages: map[int64]*[pageLen]uint32{}, limit: max(opts.Window/pageLen, 1)})
	}
	return t
}

// Name is the topic's name.
func (t *Topic) Name() string { return t.name }

// Partitions is the number of partitions.
func (t *Topic) Partitions() int32 { return int32(len(t.streams)) }

// End returns the offset after the partition's highest acknowledged one, or 0. A log that ends before it has lost
// records.
func (t *Topic) End(partition int32) (end int64) {
	for _, l := range t.streams[partition] {
		l.mu.Lock()
		for i := range l.acked.runs {
			end = max(end, l.acked.runs[i].offHi+1)
		}
		l.mu.Unlock()
	}
	return end
}

// Diverged reports whether two records were seen at one offset. The log was then truncated and rewritten, so earlier
// reads do not prove what it holds now.
func (t *Topic) Diverged() bool {
	t.mu.Lock()
	n := t.inconsistent
	t.mu.Unlock()
	for _, r := range t.readers {
		for _, p := range r.parts {
			p.mu.Lock()
			n += p.counts.inconsistent
			p.mu.Unlock()
		}
	}
	return n > 0
}

// Stream holds the outcomes of the records that one producer sent to one partition.
type Stream struct {
	topic     *Topic
	producer  uint32
	partition int32
	sent      atomic.Int64
	young     atomic.Bool

	mu      sync.Mutex
	acked   spans // mu guards this and the fields below
	failed  spans // offsets are meaningless here
	aborted spans
}

// Stream returns the stream of a producer in a partition, creating it if necessary.
func (t *Topic) Stream(producer uint32, partition int32) *Stream {
	l := t.streams[partition][producer]
	if l == nil {
		l = &Stream{topic: t, producer: producer, partition: partition, aborted: spans{dense: true}}
		t.streams[partition][producer] = l
	}
	return l
}

// SetYoung says whether all records of the stream are too young for retention. The log start offset then excuses none.
func (l *Stream) SetYoung(young bool) { l.young.Store(young) }

// Sent allocates the next sequence number. Call it before the client can send the record.
func (l *Stream) Sent() int64 { return l.sent.Add(1) - 1 }

// Acked records that the broker acknowledged the sequence at the offset, which is negative if unknown. A transactional
// record is acknowledged when its transaction commits.
func (l *Stream) Acked(seq, offset int64) {
	l.mu.Lock()
	added, _ := l.acked.insert(seq, offset)
	l.mu.Unlock()
	if !added {
		panic(fmt.Sprintf("ledger: sequence %d of producer %d in partition %d acknowledged twice", seq, l.producer, l.partition))
	}
	l.topic.acked.Add(1)
	for _, g := range l.topic.shareGroups {
		g.produced(l.partition, offset)
	}
	if offset >= 0 && !l.topic.windows[l.partition].check(offset, fingerprint(l.producer, seq)) {
		t := l.topic
		t.mu.Lock()
		t.inconsistent++
		t.examples.add(Example{
			Kind: Inconsistent, Topic: t.name, Partition: l.partition, Producer: l.producer, Sequence: seq, Offset: offset, Other: -1,
			Text: "acknowledged at an offset that holds another record",
		})
		t.mu.Unlock()
	}
}

// Failed records that the broker definitely rejected the record.
func (l *Stream) Failed(seq int64) {
	l.mu.Lock()
	l.failed.insert(seq, seq)
	l.mu.Unlock()
}

// Reader is one view of the topic: a consume flow with all its members, or the final read-back.
type Reader struct {
	topic     *Topic
	name      string
	committed bool // uses read_committed
	log       bool // reads the log back after the load, rather than consuming during it
	share     bool // belongs to a ShareGroup
	seen      atomic.Int64
	parts     []*readerPart
}

type readerPart struct {
	mu           sync.Mutex
	offsets      spans // offsets read; mu guards this and the fields below
	streams      map[uint32]*spans
	complete     bool
	counts       counts
	commits      commits
	unidentified int64 // corrupt records whose stamp does not identify them
	examples     examples
}

type counts struct {
	duplicates, reordered, corrupt, phantom, inconsistent, abortedRead, foreign, redelivered int64
}

func (c *counts) add(d counts) {
	c.duplicates += d.duplicates
	c.reordered += d.reordered
	c.corrupt += d.corrupt
	c.phantom += d.phantom
	c.inconsistent += d.inconsistent
	c.foreign += d.foreign
	c.redelivered += d.redelivered
}

// Reader adds a read_uncommitted reader. The name appears in reports.
func (t *Topic) Reader(name string) *Reader {
	r := &Reader{topic: t, name: name}
	for range t.streams {
		r.parts = append(r.parts, &readerPart{streams: map[uint32]*spans{}, examples: examples{limit: t.opts.Examples}})
	}
	t.readers = append(t.readers, r)
	return r
}

// CommittedReader adds a read_committed reader, which must not see aborted records.
func (t *Topic) CommittedReader(name string) *Reader {
	r := t.Reader(name)
	r.committed = true
	return r
}

// LogReader adds a reader for the final read-back. A record that it misses is gone from the log; one that another
// reader misses was not delivered.
func (t *Topic) LogReader(name string, committed bool) *Reader {
	r := t.Reader(name)
	r.committed, r.log = committed, true
	return r
}

// Read decodes a record's stamp and classifies the record. first is true for the first intact delivery of one of this
// run's records to this reader, which is the one whose latency counts.
func (r *Reader) Read(partition int32, offset int64, key, value, header []byte) (s stamps.Stamp, first bool) {
	s, condition := stamps.Decode(key, value, header)
	if condition != stamps.Damaged { // a record from any producer can supersede ours
		r.topic.Keyed(partition, key, offset, value == nil, false)
	}
	switch {
	case condition == stamps.Intact && s.RunID == r.topic.runID:
		return s, r.Seen(partition, offset, s)
	case condition == stamps.Intact && s.RunID == r.topic.opts.ProbeID && s.RunID != 0:
		r.Skip(partition, offset)
	case condition == stamps.Intact, condition == stamps.Unknown && !r.topic.opts.Exclusive:
		r.Foreign(partition, offset)
	case condition == stamps.Damaged && s.RunID != r.topic.runID && !r.topic.opts.Exclusive:
		r.Foreign(partition, offset)
	default:
		r.Corrupt(partition, offset, s)
	}
	return s, false
}

// Seen records an intact record of this run and reports whether it is new to this reader.
func (r *Reader) Seen(partition int32, offset int64, s stamps.Stamp) (first bool) {
	t := r.topic
	stream := t.streams[partition][s.Producer]
	fp := fingerprint(s.Producer, s.Sequence)
	consistent := t.windows[partition].check(offset, fp)
	p := r.parts[partition]
	p.mu.Lock()
	defer p.mu.Unlock()
	example := Example{Topic: t.name, Partition: partition, Producer: s.Producer, Sequence: s.Sequence, Offset: offset,
		Other: -1, Reader: r.name}
	others := stream == nil && t.opts.Shared
	phantom := s.Partition != partition || s.Sequence < 0 || !others && (stream == nil || s.Sequence >= stream.sent.Load())
	if fresh, _ := p.offsets.insert(offset, offset); !fresh && (phantom && consistent || p.has(s)) {
		p.counts.redelivered++
		return false
	}
	if !consistent {
		p.counts.inconsistent++
		p.examples.add(example.as(Inconsistent, "another record was read or acknowledged at this offset"))
	}
	if phantom {
		p.counts.phantom++
		p.examples.add(example.as(Phantom, fmt.Sprintf("never sent to this partition (the stamp says partition %d)", s.Partition)))
		return false
	}
	set := p.stream(s.Producer)
	added, ordered := set.insert(s.Sequence, offset)
	switch {
	case t.opts.Processed && !r.committed: // this reader also sees aborted attempts and cannot tell them apart
		if !added {
			p.counts.redelivered++
			return false
		}
	case !added:
		p.counts.duplicates++
		if run, ok := set.find(s.Sequence); ok {
			if other, known := run.offsetOf(s.Sequence); known {
				example.Other = other
			}
		}
		p.examples.add(example.as(Duplicate, "the same record is also at another offset"))
		return false
	case !ordered && consistent: // a rewritten log reuses offsets, which is already reported as inconsistent
		p.counts.reordered++
		p.examples.add(example.as(Reordered, "its offset does not lie between those of the neighbouring sequences"))
	}
	r.seen.Add(1)
	return true
}

// has reports whether the record was seen. The caller holds p.mu.
func (p *readerPart) has(s stamps.Stamp) bool {
	set := p.streams[s.Producer]
	if set == nil {
		return false
	}
	_, ok := set.find(s.Sequence)
	return ok
}

func (p *readerPart) stream(producer uint32) *spans {
	set := p.streams[producer]
	if set == nil {
		set = &spans{}
		p.streams[producer] = set
	}
	return set
}

// Corrupt records a record that differs from what was sent; s is its possibly corrupt stamp. If the stamp identifies
// the record, it counts as seen, so that it is not also reported as lost.
func (r *Reader) Corrupt(partition int32, offset int64, s stamps.Stamp) {
	t, p := r.topic, r.parts[partition]
	p.mu.Lock()
	defer p.mu.Unlock()
	if fresh, _ := p.offsets.insert(offset, offset); !fresh {
		p.counts.redelivered++
		return
	}
	p.counts.corrupt++
	p.examples.add(Example{
		Kind: Corrupt, Topic: t.name, Partition: partition, Producer: s.Producer, Sequence: s.Sequence, Offset: offset,
		Other: -1, Reader: r.name,
		Text: "key, value or stamp differ from what was sent",
	})
	stream := t.streams[partition][s.Producer]
	if stream != nil && s.RunID == t.runID && s.Partition == partition && s.Sequence >= 0 && s.Sequence < stream.sent.Load() {
		if added, _ := p.stream(s.Producer).insert(s.Sequence, offset); added {
			r.seen.Add(1)
			return
		}
	}
	p.unidentified++
}

// Unreadable records that the client could not decode a batch, for example because of a CRC mismatch.
func (r *Reader) Unreadable(partition int32, why string) {
	p := r.parts[partition]
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.examples.has(Corrupt, why) {
		return // the client retries, but each batch counts once
	}
	p.counts.corrupt++
	p.examples.add(Example{Kind: Corrupt, Topic: r.topic.name, Partition: partition, Sequence: -1, Offset: -1, Other: -1,
		Reader: r.name, Text: why})
}

// Foreign records a record from another application or run.
func (r *Reader) Foreign(partition int32, offset int64) {
	p := r.parts[partition]
	p.mu.Lock()
	if fresh, _ := p.offsets.insert(offset, offset); fresh {
		p.counts.foreign++
	} else {
		p.counts.redelivered++
	}
	p.mu.Unlock()
}

// Skip records an offset with nothing to verify, such as a probe or a transaction marker.
func (r *Reader) Skip(partition int32, offset int64) {
	p := r.parts[partition]
	p.mu.Lock()
	p.offsets.insert(offset, offset)
	p.mu.Unlock()
}

// Position returns the offset after the highest one read from the partition, or 0.
func (r *Reader) Position(partition int32) int64 {
	p := r.parts[partition]
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.end()
}

// end returns the offset after the highest one read. The caller holds p.mu.
func (p *readerPart) end() int64 { return p.offsets.end() }

// Complete records that the reader reached the end of the partition after the last write, so anything it has not seen
// is missing.
func (r *Reader) Complete(partition int32) {
	p := r.parts[partition]
	p.mu.Lock()
	p.complete = true
	p.mu.Unlock()
}

// Count returns the number of distinct records of this run that the reader has seen.
func (r *Reader) Count() int64 { return r.seen.Load() }

// Behind returns the number of acknowledged records that the reader has not seen. It is exact when nothing is in
// flight.
func (r *Reader) Behind() int64 {
	var n int64
	for partition, streams := range r.topic.streams {
		if r.topic.keyed != nil { // compaction may have removed some
			n += r.ahead(int32(partition))
			continue
		}
		p := r.parts[partition]
		for producer, stream := range streams {
			p.mu.Lock() // in the order of verify, which may run concurrently
			stream.mu.Lock()
			stream.acked.minus(p.stream(producer), func(lo, hi int64) { n += hi - lo })
			stream.mu.Unlock()
			p.mu.Unlock()
		}
	}
	return n
}

// Lag returns the number of a partition's acknowledged records after the last one that the reader has seen of each
// stream. Skipped records are losses, not lag.
func (r *Reader) Lag(partition int32) (n int64) {
	p := r.parts[partition]
	for producer, stream := range r.topic.streams[partition] {
		p.mu.Lock()
		end := int64(0)
		if runs := p.stream(producer).runs; len(runs) > 0 {
			end = runs[len(runs)-1].hi
		}
		p.mu.Unlock()
		stream.mu.Lock()
		for i := len(stream.acked.runs) - 1; i >= 0 && stream.acked.runs[i].hi > end; i-- {
			n += stream.acked.runs[i].hi - max(stream.acked.runs[i].lo, end)
		}
		stream.mu.Unlock()
	}
	return n
}
