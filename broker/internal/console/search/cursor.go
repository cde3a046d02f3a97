package search

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"
)

// Cursor is the position of a search in all of its partitions. Its text form travels in URLs, so no broker keeps state
// for a search. It grants nothing: every step is authorized again.
type Cursor struct {
	TopicID   string // empty before the first step
	Backward  bool
	Following bool       // see Follow
	Ordered   bool       // see S5; it follows from the query, so the text form omits it
	Undecoded bool       // as in Result, in any step
	Bytes     int64      // searched so far
	Skipped   int64      // offsets that were not searched
	Parts     []Position // sorted by partition
}

// Position is the position in one partition.
type Position struct {
	Range        // remains to be searched
	Origin int64 // where the search began, once the Range is resolved

	Time     int64 // of an Ordered search, as in Part
	Deferred bool  // the offsets from Origin on are searched last (S6)
	Earlier  int64 // once they are: the number of offsets below them that were searched
}

// NewCursor returns the Cursor for searching the same range in each of the sorted partitions.
func NewCursor(partitions []int32, from, to int64, backward bool) *Cursor {
	c := &Cursor{Backward: backward}
	for _, p := range partitions {
		c.Parts = append(c.Parts, Position{Range: Range{p, from, to}, Origin: End})
	}
	return c
}

// Covered returns the offsets that have been searched in a partition. ok is false if its leader has not responded yet.
func (c *Cursor) Covered(p Position) (r Range, ok bool) {
	if c.Backward && p.Done() {
		p.To -= p.Earlier
	}
	if c.Backward {
		return Range{p.Partition, p.To, p.Origin}, p.Origin >= 0
	}
	return Range{p.Partition, p.Origin, p.From}, p.Origin >= 0
}

// Progress returns the number of offsets searched and remaining. known is false until every leader has responded.
func (c *Cursor) Progress() (searched, remaining int64, known bool) {
	known = true
	for _, p := range c.Parts {
		r, ok := c.Covered(p)
		known = known && ok
		if ok {
			searched, remaining = searched+max(r.To-r.From, 0), remaining+max(p.To-p.From, 0)
		}
		if !p.Done() {
			searched += p.Earlier
		}
	}
	return searched, remaining, known
}

// Pending returns the ranges that remain. Those that are furthest behind come first, since a step may not reach all.
func (c *Cursor) Pending() (all []Range) {
	byTime := func(a, b Position) int { return compareReached(a.Time, b.Time, c.Backward) }
	for _, p := range slices.SortedStableFunc(slices.Values(c.Parts), byTime) {
		if p.Origin < 0 || !p.Done() {
			all = append(all, p.Range)
		}
	}
	return all
}

// Follow returns the backward search for the records that have arrived since this backward search began. If c itself
// follows and has not finished, the rest counts as Skipped: following shows the newest records, however fast they arrive.
func (c *Cursor) Follow() *Cursor {
	next := &Cursor{TopicID: c.TopicID, Backward: true, Following: true, Undecoded: c.Undecoded}
	if c.Following {
		_, remaining, _ := c.Progress()
		next.Bytes, next.Skipped = c.Bytes, c.Skipped+remaining
	}
	for _, p := range c.Parts {
		from := p.Origin
		if from < 0 && c.Following { // its leader did not respond
			from = p.From
		}
		next.Parts = append(next.Parts, Position{Range: Range{p.Partition, from, End}, Origin: End})
	}
	return next
}

// Extend adds the partitions that a topic has gained to a search of all its partitions.
func (c *Cursor) Extend(partitions []int32) {
	c.Parts = append(c.Parts, NewCursor(partitions[min(len(c.Parts), len(partitions)):], 0, End, c.Backward).Parts...)
}

// position returns the position in a partition, or nil.
func (c *Cursor) position(partition int32) *Position {
	if i, ok := slices.BinarySearchFunc(c.Parts, partition, func(p Position, n int32) int { return int(p.Partition - n) }); ok {
		return &c.Parts[i]
	}
	return nil
}

// Advance applies the leaders' results of one step, and returns the first n matches. It moves past only those.
func (c *Cursor) Advance(results []*Result, n int) []Record {
	var parts []*Part
	for _, r := range results {
		c.Bytes, c.TopicID, c.Undecoded = c.Bytes+r.Bytes, r.TopicID, c.Undecoded || r.Undecoded
		if c.Ordered && len(r.Parts) == 0 { // A quota has delayed this leader, which may have the next match.
			n = 0
		}
		for i := range r.Parts {
			if part, p := &r.Parts[i], c.position(r.Parts[i].Rest.Partition); p != nil {
				part.Time, parts = cmp.Or(part.Time, p.Time), append(parts, part)
			}
		}
	}
	slices.SortFunc(parts, func(a, b *Part) int { return int(a.Rest.Partition - b.Rest.Partition) })
	records := merge(parts, n, c.Backward, c.Ordered)

	for _, part := range parts {
		if !part.Rest.resolved() || part.Err != "" && part.Rest == part.Began {
			continue
		}
		p := c.position(part.Rest.Partition)
		if p.Origin < 0 {
			p.Origin = part.Began.From
			if c.Backward {
				p.Origin, p.Deferred = part.Began.To, p.To == AtTime && !part.AtEnd
			}
		}
		if c.Ordered {
			p.Time = part.Time
		}
		p.Range = part.Rest
		for _, r := range part.Skipped {
			c.Skipped += r.To - r.From
		}
	}

	if len(c.Pending()) == 0 {
		for i, p := range c.Parts {
			if p.Deferred {
				c.Parts[i] = Position{Range: Range{p.Partition, p.Origin, End}, Origin: End, Earlier: p.Origin - p.To}
			}
		}
	}
	return records
}

// cursorVersion keeps the brokers of different releases from misreading each other's cursors.
const cursorVersion = "2."

// String returns the text form: cursorVersion, and URL-safe base64 of varints.
//
//	backward | following | undecoded | bytes | skipped | length of the topic ID | topic ID | position...
//	position = 2*partition + more | from | to-from | origin-from | only if more is 1: time | deferred | earlier
func (c *Cursor) String() string {
	var b []byte
	put := func(all ...int64) {
		for _, n := range all {
			b = binary.AppendVarint(b, n)
		}
	}
	flag := map[bool]int64{true: 1}
	put(flag[c.Backward], flag[c.Following], flag[c.Undecoded], c.Bytes, c.Skipped, int64(len(c.TopicID)))
	b = append(b, c.TopicID...)
	for _, p := range c.Parts {
		more := p != Position{Range: p.Range, Origin: p.Origin}
		put(2*int64(p.Partition)+flag[more], p.From, p.To-p.From, p.Origin-p.From)
		if more {
			put(p.Time, flag[p.Deferred], p.Earlier)
		}
	}
	return cursorVersion + base64.RawURLEncoding.EncodeToString(b)
}

// ErrCursor means that a cursor's text is invalid.
var ErrCursor = errors.New("the search position in the address is invalid; start the search again")

// ParseCursor reverses String. Errors: ErrCursor.
func ParseCursor(text string) (*Cursor, error) {
	text, valid := strings.CutPrefix(text, cursorVersion)
	b, err := base64.RawURLEncoding.DecodeString(text)
	valid = valid && err == nil
	get := func() int64 {
		v, n := binary.Varint(b)
		if n <= 0 {
			valid, b = false, nil
			return 0
		}
		b = b[n:]
		return v
	}
	c := &Cursor{Backward: get() != 0, Following: get() != 0, Undecoded: get() != 0, Bytes: get(), Skipped: get()}
	size := get()
	if !valid || size < 0 || size > int64(len(b)) || c.Bytes < 0 || c.Skipped < 0 {
		return nil, ErrCursor
	}
	c.TopicID, b = string(b[:size]), b[size:]
	for last := int64(-1); len(b) > 0; {
		head, from := get(), get()
		partition := head >> 1
		p := Position{Range: Range{int32(partition), from, from + get()}, Origin: from + get()}
		if head&1 != 0 {
			p.Time, p.Deferred, p.Earlier = get(), get() != 0, get()
		}
		if !valid || partition <= last || partition > math.MaxInt32 || min(p.From, p.To, p.Origin) < AtTime {
			return nil, ErrCursor
		}
		c.Parts, last = append(c.Parts, p), partition
	}
	return c, nil
}
