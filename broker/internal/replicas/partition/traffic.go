package partition

import (
	"sync/atomic"

	"github.com/streambus/streambus/engine/batch"
)

// Traffic counts the records that clients produce to and consume from a partition, excluding replication. It is safe
// for concurrent use.
type Traffic struct {
	records, in, out atomic.Uint64
}

// appended counts an appended batch.
func (t *Traffic) appended(records batch.Offset, bytes int) {
	t.records.Add(uint64(records))
	t.in.Add(uint64(bytes))
}

// Sent counts bytes of records sent to a consumer.
func (t *Traffic) Sent(bytes int) { t.out.Add(uint64(bytes)) }

// Totals are the counts since a partition was opened.
type Totals struct {
	Records, BytesIn uint64 // appended, excluding duplicates
	BytesOut         uint64 // as reported to Sent
}

// Totals returns the current counts.
func (t *Traffic) Totals() Totals {
	return Totals{Records: t.records.Load(), BytesIn: t.in.Load(), BytesOut: t.out.Load()}
}

// Add adds o to t.
func (t *Totals) Add(o Totals) {
	t.Records += o.Records
	t.BytesIn += o.BytesIn
	t.BytesOut += o.BytesOut
}
