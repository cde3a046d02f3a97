//go:build clients

package clients

import (
	"fmt"
	"strings"
)

// cell is one feature that a client is tested for.
type cell struct {
	name string
	what string
	keys []int16 // the API keys that it requires
}

// features are the cells of every client.
var features = []cell{
	{"produce", "1,000 records to three partitions, all acknowledged, with distinct offsets", nil},
	{"consume", "read back, complete and in order in each partition", nil},
	{"headers", "two headers with the same key, one empty and one binary, round-trip unchanged", nil},
	{"gzip", "100 records of 1 KiB, read back; the batches really have that codec", nil},
	{"snappy", "the same", nil},
	{"lz4", "the same", nil},
	{"zstd", "the same", nil},
	{"idempotent", "enable.idempotence: 500 records, without duplicates; the batches really have a producer ID", nil},
	{"group", "classic group, four partitions: a member joins, one leaves, records keep coming; each is consumed and committed once", nil},
	{"group-848", "the same with KIP-848 (group.protocol=consumer)", []int16{68}},
	{"txn-commit", "ten records in a transaction; read_committed reads them", []int16{24, 26}},
	{"txn-abort", "ten aborted records, then five committed: read_committed reads five, read_uncommitted 15", []int16{24, 26}},
	{"txn-offsets", "consume, produce and send offsets in a transaction; an abort commits no offset", []int16{24, 25, 26, 28}},
	{"create-topic", "three partitions and a config; a second attempt fails with TOPIC_ALREADY_EXISTS", nil},
	{"describe-topic", "three partitions, each with a leader", nil},
	{"add-partitions", "three become five, and the new ones accept records", []int16{37}},
	{"configs", "retention.ms is changed and described", []int16{32}},
	{"delete-records", "the first five of ten; the earliest offset is then five", []int16{21}},
	{"groups", "a group is listed, and described as empty", []int16{15, 16}},
	{"offsets", "a group's offsets are listed, set to three, and listed", nil},
	{"delete-group", "deleted, and gone from the list", []int16{16, 42}},
	{"delete-topic", "deleted, and gone from the list", nil},
}

// notServed lists the API keys that StreamBus does not serve yet. Cells that need one are expected to fail. The test
// fails once a listed key is served.
var notServed = map[int16]string{}

// exception is an expected failure of one cell. If kafka is set, it also fails against Apache Kafka and is a client
// limitation.
type exception struct {
	row, cell string
	kafka     bool
	reason    string
}

var exceptions = []exception{}

// expected returns why a cell must fail, or "" if it must pass.
func expected(peer, row string, c cell) string {
	for _, e := range exceptions {
		if e.row == row && e.cell == c.name && (e.kafka || peer != "kafka") {
			return e.reason
		}
	}
	if peer == "kafka" {
		return ""
	}
	var missing []string
	for _, key := range c.keys {
		if name := notServed[key]; name != "" {
			missing = append(missing, fmt.Sprintf("%d %s", key, name))
		}
	}
	if len(missing) == 0 {
		return ""
	}
	return "not served yet: " + strings.Join(missing, ", ")
}
