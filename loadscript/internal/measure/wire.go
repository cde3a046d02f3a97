package measure

import (
	"sync"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// Wire counts the batches and the bytes that a scenario's clients exchange with the brokers. The zero value is ready to
// use, and it is safe for concurrent use.
type Wire struct {
	mu     sync.Mutex
	totals report.Wire
}

// Add adds a batch, a request, a response, or another generator's totals.
func (w *Wire) Add(more report.Wire) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t := &w.totals
	t.ProduceBytes += more.ProduceBytes
	t.FetchBytes += more.FetchBytes
	t.Batches += more.Batches
	t.UncompressedBytes += more.UncompressedBytes
	t.CompressedBytes += more.CompressedBytes
	t.CompressNs += more.CompressNs
	t.MaxBatchBytes = max(t.MaxBatchBytes, more.MaxBatchBytes)
}

// Totals returns the counts so far.
func (w *Wire) Totals() report.Wire {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.totals
}

func (w *Wire) set(totals report.Wire) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.totals = totals
}
