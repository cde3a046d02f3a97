package search

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/wire/schema"
)

// Log is a partition on its leader.
type Log interface {
	// Bounds returns the log start offset, the last stable offset and the high watermark.
	Bounds() (start, stable, high batch.Offset)
	// OffsetForTime returns the first record at or after a time, or batch.NoOffset.
	OffsetForTime(ms int64) (batch.Offset, error)
	// Read is engine.Log.Read.
	Read(from, end batch.Offset, maxBytes int) (Span, error)
}

// Span is a range of whole batches, as in engine.Span.
type Span interface {
	Size() int
	Next() batch.Offset
	AppendTo(dst []byte) ([]byte, error)
	Aborted() []engine.AbortedTxn // the transactions that overlap it
	Release()
}

// Limits of a step.
const (
	StepTime  = 500 * time.Millisecond
	StepBytes = 256 << 20 // after decompression

	chunkBytes    = 512 << 10 // read at once; it stays in the CPU cache
	minPlainBytes = 1 << 20   // the first limit for a decompressed batch
	maxPlainBytes = 64 << 20  // the last
	maxViews      = 8192      // records of a batch that are examined in one pass
	maxRecordWork = 256 << 20 // a record's bytes times the query's instructions; a match cannot be interrupted
	clockBytes    = 64 << 10  // searched between two looks at the clock
)

// Scanner runs one step.
type Scanner struct {
	Open      func(partition int32) (Log, error)
	Decoder   Decoder        // optional
	Reserve   func(int) bool // reports whether the step may hold this much memory in total; nil: always
	ReadBytes int64          // the most stored bytes to read, if that is less than StepBytes; 0: no such limit
	Yield     func()         // optional; called often, and never while a Span is held

	stepTime   time.Duration // replaces StepTime in tests
	ctx        context.Context
	req        Request
	query      *Query
	deadline   time.Time
	result     Result
	clockAt    int64 // Result.Bytes at the last look at the clock
	expired    bool
	plainLimit int

	chunk, plain []byte
	batches      []batch.Batch
	views        []batch.Record
	aborted      []engine.AbortedTxn
}

// partScan is the state of one partition during a step.
type partScan struct {
	*Part
	log    Log
	end    batch.Offset // reads stay below it
	window int64        // offsets in the next backward read; bytes in the next forward read
}

// Scan runs a step. It always continues with the partition that is furthest behind in time, so that a step that ends
// early has covered about the same period of all of them. Errors: those of Parse.
func (s *Scanner) Scan(ctx context.Context, req Request) (_ *Result, err error) {
	if s.query, err = Parse(req.Query); err != nil {
		return nil, err
	}
	req.Matches = min(max(req.Matches, 1), MaxMatches)
	req.FieldBytes = min(max(req.FieldBytes, 0), MaxFieldBytes/(req.Matches*req.Matches))
	s.ctx, s.req, s.deadline, s.plainLimit, s.expired = ctx, req, time.Now().Add(cmp.Or(s.stepTime, StepTime)), minPlainBytes, false
	s.result, s.clockAt = Result{Parts: make([]Part, len(req.Ranges))}, 0
	scans, parts := make([]partScan, len(req.Ranges)), make([]*Part, len(req.Ranges))
	for i, r := range req.Ranges {
		parts[i] = &s.result.Parts[i]
		scans[i] = partScan{Part: parts[i]}
		scans[i].Began, scans[i].Rest = r, r
		scans[i].fail(s.resolve(&scans[i]))
	}
	var best []Record
	for p := s.next(scans); p != nil; p = s.next(scans) {
		if len(best) == req.Matches && p.Time != 0 && !precedes(p.Time, best[len(best)-1].Time, req.Backward) {
			break
		}
		had := len(p.Records)
		p.fail(s.scanChunk(p))
		if len(p.Records) > had {
			best = merge(parts, req.Matches, req.Backward, false)
		}
		s.checkLimits()
		if s.expired {
			break
		}
		s.yield()
	}
	result := s.result
	return &result, nil
}

func (p *partScan) fail(err error) {
	if err != nil {
		p.Err = err.Error()
	}
}

// resolve opens the partition and limits its range to the log.
func (s *Scanner) resolve(p *partScan) (err error) {
	if p.log, err = s.Open(p.Rest.Partition); err != nil {
		return err
	}
	start, stable, high := p.log.Bounds()
	p.end = stable
	if s.req.Uncommitted {
		p.end = high
	}
	r := p.Rest
	for _, bound := range []*int64{&r.From, &r.To} {
		at := batch.Offset(*bound)
		if at == AtTime {
			if at, err = p.log.OffsetForTime(s.req.Time); err != nil {
				return err
			}
			if at >= 0 && s.req.Bounded && s.req.Backward {
				at += lateOffsets
			}
		}
		if at < 0 {
			at = p.end
		}
		*bound = int64(max(min(at, p.end), start))
	}
	r.From = min(r.From, r.To)
	p.Began, p.Rest, p.AtEnd = r, r, r.To >= int64(p.end)
	return nil
}

// next returns the partition to continue with, or nil.
func (s *Scanner) next(scans []partScan) (best *partScan) {
	for i := range scans {
		switch p := &scans[i]; {
		case p.Err != "" || p.rewound || p.Rest.Done() || len(p.Records) >= s.req.Matches:
		case p.Time == 0: // it has not reached a record yet
			return p
		case best == nil || precedes(p.Time, best.Time, s.req.Backward):
			best = p
		}
	}
	return best
}

func (s *Scanner) yield() {
	if s.Yield != nil {
		s.Yield()
	}
}

func (s *Scanner) checkLimits() {
	s.clockAt = s.result.Bytes
	s.expired = s.result.Bytes >= StepBytes || s.ReadBytes > 0 && s.result.ReadBytes >= s.ReadBytes ||
		s.ctx.Err() != nil || !time.Now().Before(s.deadline)
}

// reserve reports whether the step may hold a chunk and a decompressed batch of these sizes.
func (s *Scanner) reserve(chunk, plain int) bool {
	const viewBytes = 2 * maxViews * 100
	matches := 2 * s.req.Matches * min(5*s.req.FieldBytes, max(chunk, plain)) // before and after a merge
	return s.Reserve == nil || s.Reserve(max(chunk, cap(s.chunk))+codec.MemoryFactor*plain+viewBytes+matches)
}

var errUnreadable = errors.New("the log cannot be read at this offset yet; try again")

// readForward returns the first batches of the remaining range.
func (s *Scanner) readForward(p *partScan) (Span, error) {
	p.window = min(max(2*p.window, 32<<10), chunkBytes) // start small: the first records may fill the page
	span, err := p.log.Read(batch.Offset(p.Rest.From), p.end, int(p.window))
	if err == nil && int64(span.Next()) <= p.Rest.From {
		span.Release()
		return nil, errUnreadable
	}
	return span, err
}

// readBackward returns the last batches of the remaining range: all from offset from on. A log is read only forwards,
// so it adapts a window of offsets until one read covers it. The window doubles across compaction gaps.
func (s *Scanner) readBackward(p *partScan) (span Span, from int64, err error) {
	to := p.Rest.To
	end, err := s.readEnd(p)
	if err != nil {
		return nil, 0, err
	}
	if p.window == 0 {
		p.window = int64(s.req.Matches)
	}
	for {
		p.window = min(p.window, to-p.Rest.From)
		from = to - p.window
		if span, err = p.log.Read(batch.Offset(from), end, chunkBytes); err != nil {
			return nil, 0, err
		}
		next := span.Next()
		if int64(next) >= to || isGap(p.log, next, end) {
			if span.Size() < chunkBytes/2 {
				p.window += min(p.window, from)
			}
			return span, from, nil
		}
		span.Release()
		if p.window == 1 {
			return nil, 0, errUnreadable
		}
		p.window = max(min(p.window/2, to-int64(next)), 1)
	}
}

// readEnd returns the end of the remaining range or, if that is inside a batch, the end of the batch.
func (s *Scanner) readEnd(p *partScan) (batch.Offset, error) {
	to := batch.Offset(p.Rest.To)
	span, err := p.log.Read(to-1, p.end, 1)
	if err != nil {
		return 0, err
	}
	defer span.Release()
	if span.Next() <= to || span.Size() == 0 {
		return to, nil
	}
	if err := s.copyChunk(span); err != nil {
		return 0, err
	}
	b, err := batch.First(s.chunk)
	if err != nil || b.BaseOffset() >= to { // the range ends in a gap
		return to, err
	}
	return b.NextOffset(), nil
}

// isGap reports whether the log is known to have no batch in [from, end).
func isGap(log Log, from, end batch.Offset) bool {
	span, err := log.Read(from, end, 1)
	if err != nil {
		return false
	}
	defer span.Release()
	return span.Size() == 0 && span.Next() >= end
}

func (s *Scanner) copyChunk(span Span) (err error) {
	if !s.reserve(span.Size(), s.plainLimit) {
		return fmt.Errorf("the broker has no memory for %d bytes of records now; try again", span.Size())
	}
	s.chunk, err = span.AppendTo(s.chunk[:0])
	return err
}

// scanChunk searches the next batches of a partition.
func (s *Scanner) scanChunk(p *partScan) (err error) {
	var span Span
	from := p.Rest.From
	if s.req.Backward {
		span, from, err = s.readBackward(p)
	} else {
		span, err = s.readForward(p)
	}
	if errors.Is(err, engine.ErrOffsetOutOfRange) { // retention has overtaken the search
		if start, _, _ := p.log.Bounds(); int64(start) > p.Rest.From {
			p.Rest.From = min(int64(start), p.Rest.To)
			return nil
		}
	}
	if err != nil {
		return err
	}
	next := span.Next()
	if err := s.load(span); err != nil {
		return err
	}
	for _, b := range s.batches {
		if finished, err := s.scanBatch(p, b); err != nil || !finished {
			return err
		}
	}
	p.pass(from, int64(next), s.req.Backward)
	return nil
}

// load copies a span's batches, in the order of the scan, and their aborted transactions. It releases the span.
func (s *Scanner) load(span Span) error {
	defer span.Release()
	if err := s.copyChunk(span); err != nil {
		return err
	}
	s.result.ReadBytes += int64(len(s.chunk))
	s.batches, s.aborted = s.batches[:0], span.Aborted()
	for rest := s.chunk; len(rest) > 0; {
		b, err := batch.First(rest)
		if err != nil {
			return err
		}
		s.batches, rest = append(s.batches, b), rest[len(b):]
	}
	if s.req.Backward {
		slices.Reverse(s.batches)
	}
	return nil
}

// pass removes the searched offsets [from, to) from the end of the range at which the scan is.
func (p *partScan) pass(from, to int64, backward bool) {
	if backward {
		p.Rest.To = max(min(p.Rest.To, from), p.Rest.From)
	} else {
		p.Rest.From = min(max(p.Rest.From, to), p.Rest.To)
	}
}

// isAborted reports whether a batch belongs to one of the transactions.
func isAborted(b batch.Batch, aborted []engine.AbortedTxn) bool {
	return b.Transactional() && slices.ContainsFunc(aborted, func(a engine.AbortedTxn) bool {
		return a.ProducerID == b.ProducerID() && a.First <= b.BaseOffset() && b.BaseOffset() < a.Last
	})
}

// scanBatch searches a batch. finished is false if the scan of this chunk must stop.
func (s *Scanner) scanBatch(p *partScan, b batch.Batch) (finished bool, err error) {
	base, next, backward := int64(b.BaseOffset()), int64(b.NextOffset()), s.req.Backward
	if base >= p.Rest.To || next <= p.Rest.From {
		return true, nil
	}
	aborted := isAborted(b, s.aborted)
	if b.Control() || b.Count() == 0 || aborted && !s.req.Uncommitted {
		p.pass(base, next, backward)
		return true, nil
	}
	plain, err := s.decompress(b)
	if errors.Is(err, codec.ErrTooLarge) {
		p.Skipped = append(p.Skipped, Range{p.Rest.Partition, max(base, p.Rest.From), min(next, p.Rest.To)})
		p.pass(base, next, backward)
		s.checkLimits()
		return !s.expired, nil
	}
	for more := true; more && err == nil; {
		if more, err = s.view(p, plain); err == nil && !s.matchViews(p, aborted) {
			return false, nil
		}
	}
	if err != nil {
		return false, fmt.Errorf("batch at offset %d: %w", base, err)
	}
	p.pass(base, next, backward)
	return true, nil
}

// decompress returns an uncompressed form of b. It raises its limit only for a batch that needs it.
func (s *Scanner) decompress(b batch.Batch) (batch.Batch, error) {
	if b.Codec() == batch.None {
		return b, nil
	}
	for {
		var err error
		s.plain = slices.Grow(s.plain[:0], batch.HeaderSize)[:batch.HeaderSize]
		if s.plain, err = codec.Decode(s.plain, b.Codec(), b.Records(), s.plainLimit); err == nil {
			return b.Plain(s.plain[:0], s.plain[batch.HeaderSize:]), nil // in place
		}
		if !errors.Is(err, codec.ErrTooLarge) || s.plainLimit >= maxPlainBytes || !s.reserve(0, 4*s.plainLimit) {
			return nil, err
		}
		s.plainLimit *= 4
	}
}

// view lists the batch's next records within the range, in the order of the scan. more is set if there are others.
func (s *Scanner) view(p *partScan, b batch.Batch) (more bool, err error) {
	s.views = s.views[:0]
	err = b.Each(func(r batch.Record) bool {
		if int64(r.Offset) < p.Rest.From || int64(r.Offset) >= p.Rest.To {
			return int64(r.Offset) < p.Rest.To
		}
		if len(s.views) == maxViews {
			more = true
			if !s.req.Backward {
				return false
			}
			s.views = s.views[:copy(s.views, s.views[maxViews/2:])]
		}
		s.views = append(s.views, r)
		return true
	})
	if s.req.Backward {
		slices.Reverse(s.views)
	}
	return more, err
}

// matchViews matches the listed records. It returns false if the partition has enough matches or the step is over.
func (s *Scanner) matchViews(p *partScan, aborted bool) bool {
	const recordOverhead = 8
	for i := range s.views {
		r := &s.views[i]
		var decoded []batch.Header
		headers := func() []batch.Header {
			if decoded == nil {
				decoded = r.Headers()
			}
			return decoded
		}
		switch {
		case s.req.Excludes(r.Timestamp):
		case (len(r.Key)+len(r.Value))*s.query.instructions > maxRecordWork:
			p.Skipped = append(p.Skipped, Range{p.Rest.Partition, int64(r.Offset), int64(r.Offset) + 1})
		case s.query.Match(r.Key, r.Value, headers, s.Decoder):
			p.Records = append(p.Records, s.copyRecord(p.Rest.Partition, r, aborted))
		}
		p.Time = r.Timestamp
		p.pass(int64(r.Offset), int64(r.Offset)+1, s.req.Backward)
		s.result.Bytes += int64(len(r.Key) + len(r.Value) + recordOverhead)
		if s.result.Bytes-s.clockAt >= clockBytes {
			s.yield()
			s.clockAt, s.expired = s.result.Bytes, s.result.Bytes >= StepBytes || !time.Now().Before(s.deadline)
		}
		if s.expired || len(p.Records) >= s.req.Matches {
			return false
		}
	}
	return true
}

func (s *Scanner) copyRecord(partition int32, r *batch.Record, aborted bool) Record {
	limit, headers := s.req.FieldBytes, r.Headers()
	out := Record{
		Partition: partition, Offset: int64(r.Offset), Time: r.Timestamp, Aborted: aborted, HeaderCount: len(headers),
		Key: s.copyDecoded(r.Key, schema.KeyHeader, headers), Value: s.copyDecoded(r.Value, schema.ValueHeader, headers),
	}
	for _, h := range headers[:min(len(headers), maxHeaders)] {
		if limit -= len(h.Key); limit < 0 {
			break
		}
		value := copyField(h.Value, limit)
		out.Headers, limit = append(out.Headers, Header{Name: bytes.Clone(h.Key), Value: value}), limit-len(value.Data)
	}
	return out
}

// copyDecoded copies a key or value with its JSON form. name is the record header that would carry its schema ID.
func (s *Scanner) copyDecoded(data []byte, name string, headers []batch.Header) Field {
	f := copyField(data, s.req.FieldBytes)
	json, label := s.Decoder.decode(data, name, func() []batch.Header { return headers })
	f.Schema, f.JSON, f.JSONSize = label, bytes.Clone(json[:min(len(json), s.req.FieldBytes)]), len(json)
	return f
}

func copyField(data []byte, limit int) Field {
	if data == nil {
		return Field{Size: -1}
	}
	return Field{Data: bytes.Clone(data[:min(len(data), limit)]), Size: len(data)}
}
