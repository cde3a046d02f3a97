package report

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Wire is what the clients exchanged with the brokers, including the warm-up and retries.
type Wire struct {
	// ProduceBytes and FetchBytes are the sizes of produce requests and fetch responses, without TLS and TCP overhead.
	ProduceBytes int64 `json:"produce_bytes"`
	FetchBytes   int64 `json:"fetch_bytes"`
	Batches      int64 `json:"batches"`
	// UncompressedBytes and CompressedBytes are the sizes of the records in those batches, with keys and headers.
	UncompressedBytes int64 `json:"uncompressed_bytes"`
	CompressedBytes   int64 `json:"compressed_bytes"`
	// MaxBatchBytes is the size of the largest batch before compression.
	MaxBatchBytes int64 `json:"max_batch_bytes"`
	// CompressNs is the time that all producers together spent compressing.
	CompressNs int64 `json:"compress_ns"`
}

// wireCards returns the figures on network traffic, compression and batching.
func wireCards(s *Scenario) (list []card) {
	w := &s.Wire
	// The rates are those of the records, which leave out the warm-up and the drain, times the bytes per record.
	traffic := func(name string, bytes, records int64, rate float64) {
		if bytes > 0 && records > 0 {
			perRecord := float64(bytes) / float64(records)
			note := humanize.ShortBytes(bytes) + " on the wire, " + humanize.ShortBytes(int64(perRecord)) + " per record"
			list = append(list, card{name, humanize.ShortBytes(int64(perRecord*rate)) + "/s", note, ""})
		}
	}
	traffic("Sent", w.ProduceBytes, s.Totals.Acked, s.Totals.AckedRate)
	traffic("Fetched", w.FetchBytes, s.Totals.Delivered, s.Totals.ConsumeRate)
	if w.Batches == 0 || w.CompressedBytes == 0 {
		return list
	}
	list = append(list, card{"Batches", humanize.ShortBytes(w.UncompressedBytes / w.Batches),
		fmt.Sprintf("mean, with %.1f records; largest %s", float64(s.Totals.Handed)/float64(w.Batches), humanize.ShortBytes(w.MaxBatchBytes)), ""})
	if slices.ContainsFunc(s.Config.Produce, func(f plan.Produce) bool { return f.Compression != "none" }) {
		list = append(list, card{"Compression", fmt.Sprintf("%.2fx", float64(w.UncompressedBytes)/float64(w.CompressedBytes)),
			humanize.ShortBytes(w.UncompressedBytes) + " of records became " + humanize.ShortBytes(w.CompressedBytes), ""})
	}
	return list
}
