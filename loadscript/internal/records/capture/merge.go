package capture

import (
	"cmp"
	"container/heap"
	"fmt"
	"io"
	"slices"
)

// A Merger has about one open run per partition. The runs of all topics divide bufferBudget among them.
const (
	bufferBudget = 16 << 20
	minBuffer    = 4 << 10
	maxBuffer    = 256 << 10
)

// Selection is the part of an index that is needed to read one topic.
type Selection struct {
	Topic string
	Kcat  bool
	// Runs is sorted by due time, and then by position.
	Runs []Run
	// Buffer is the number of bytes that each open run reads at once.
	Buffer   int
	Metadata Metadata
	IDs      [Parts]IDs
}

// Select returns the selection of one of x.Topics.
func (x *Index) Select(topic string) Selection {
	partitions := 0
	for _, t := range x.Topics {
		partitions += int(t.Partitions)
	}
	runs := slices.SortedFunc(slices.Values(x.Topics[topic].Runs), compareRuns)
	return Selection{topic, x.Kcat, runs, min(max(bufferBudget/partitions, minBuffer), maxBuffer), x.Metadata[topic], x.Topics[topic].IDs}
}

func compareRuns(a, b Run) int {
	return cmp.Or(cmp.Compare(a.Due, b.Due), cmp.Compare(a.Start, b.Start))
}

// Merger yields the records of one topic in time order.
type Merger struct {
	file      io.ReaderAt
	selection Selection
	// waiting holds the runs that are not open yet.
	waiting []Run
	open    cursors
	spare   [][]byte
}

// NewMerger returns a Merger that is before the first record.
func NewMerger(file io.ReaderAt, s Selection) *Merger {
	return &Merger{file: file, selection: s, waiting: s.Runs}
}

// Rewind moves before the first record again.
func (m *Merger) Rewind() { m.waiting, m.open = m.selection.Runs, m.open[:0] }

// Next returns the next record, which is valid until the next call, or io.EOF.
func (m *Merger) Next() (*Record, error) {
	if len(m.open) > 0 {
		switch err := m.open[0].advance(m.selection.Topic); err {
		case nil:
			heap.Fix(&m.open, 0)
		case io.EOF:
			m.spare = append(m.spare, heap.Pop(&m.open).(*cursor).buffer)
		default:
			return nil, err
		}
	}
	if len(m.waiting) > 0 && (len(m.open) == 0 || compareRuns(m.waiting[0], m.open[0].run) < 0) {
		if err := m.openRun(); err != nil {
			return nil, err
		}
	}
	if len(m.open) == 0 {
		return nil, io.EOF
	}
	return &m.open[0].record, nil
}

func (m *Merger) openRun() error {
	c := &cursor{run: m.waiting[0]}
	m.waiting = m.waiting[1:]
	if n := len(m.spare); n > 0 {
		c.buffer, m.spare = m.spare[n-1], m.spare[:n-1]
	} else {
		c.buffer = make([]byte, m.selection.Buffer)
	}
	c.reader = newReader(m.file, m.selection.Kcat, c.run.Start, c.run.End, c.buffer)
	heap.Push(&m.open, c)
	err := c.advance(m.selection.Topic)
	if err == io.EOF {
		return fmt.Errorf("at byte %d: the indexed records are missing", c.run.Start)
	}
	return err
}

// cursor is an open run, whose Due is that of the current record.
type cursor struct {
	run    Run
	reader *reader
	buffer []byte
	record Record
}

func (c *cursor) advance(topic string) error {
	for {
		token, err := c.reader.next()
		if err == nil {
			err = c.reader.decode(token, &c.record)
		}
		switch {
		case err == io.EOF:
			return err
		case err != nil:
			return fmt.Errorf("at byte %d: %w", c.reader.start, err)
		case string(c.record.Topic) == topic:
			c.run.Due = max(c.run.Due, c.record.Timestamp)
			c.record.Due = c.run.Due
			return nil
		}
	}
}

// cursors implements heap.Interface.
type cursors []*cursor

func (h cursors) Len() int           { return len(h) }
func (h cursors) Less(i, j int) bool { return compareRuns(h[i].run, h[j].run) < 0 }
func (h cursors) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *cursors) Push(c any)        { *h = append(*h, c.(*cursor)) }

func (h *cursors) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
