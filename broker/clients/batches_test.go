//go:build clients

package clients

import "fmt"

// codecs maps each compression codec to its batch attribute bits.
var codecs = map[string]uint8{"gzip": 1, "snappy": 2, "lz4": 3, "zstd": 4}

// checkBatches verifies a client's results independently: a cell fails if the batches lack the codec or a producer ID
// (C1).
func checkBatches(r *run) {
	for name, codec := range codecs {
		if r.outcomes[name].status != "pass" {
			continue
		}
		recs, err := r.read(r.prefix+name, 100)
		if err != nil {
			r.report(name, "fail", fmt.Sprintf("another client: %v", err))
			continue
		}
		for _, rec := range recs {
			if rec.Attrs.CompressionType() != codec {
				r.report(name, "fail", fmt.Sprintf("offset %d has codec %d", rec.Offset, rec.Attrs.CompressionType()))
				break
			}
		}
	}
	if r.outcomes["idempotent"].status != "pass" {
		return
	}
	recs, err := r.read(r.prefix+"idempotent", 500)
	if err != nil || recs[0].ProducerID < 0 {
		r.report("idempotent", "fail", fmt.Sprintf("batches without a producer ID, or another client's error: %v", err))
	}
}

// checkCalls detects a client that fell back: a cell fails without ConsumerGroupHeartbeat for KIP-848, or EndTxn for a
// transaction.
func checkCalls(r *run, calls map[call]int) {
	for cell, key := range map[string]int16{"group-848": 68, "txn-commit": 26, "txn-abort": 26, "txn-offsets": 28} {
		if r.outcomes[cell].status != "pass" {
			continue
		}
		used := false
		for c := range calls {
			used = used || c.key == key
		}
		if !used {
			r.report(cell, "fail", fmt.Sprintf("the client fell back: it sent no %s", call{key: key}.name()))
		}
	}
}
