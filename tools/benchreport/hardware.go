package main

// limits compare StreamBus with a bare program that does only the I/O. own, bare and ratio are units of the benchmark.
var limits = []struct{ title, bench, own, bare, ratio string }{
	{"Broker: 1 MB batches, beside the raw device", "Sustained/load=1MB/measure=synced-MB_s/better=more/peer=device", "streambus", "peer", "x-peer"},
	{"Broker: default batches, beside the raw device", "Sustained/load=stock/measure=synced-MB_s/better=more/peer=device", "streambus", "peer", "x-peer"},
	{"Broker: p50 at 100 MB/s, beside bare flushes at that rate", "Sustained/load=steady/measure=e2e-p50-us/better=less/peer=device", "streambus", "peer", "x-peer"},
	{"Engine: 1 KiB records, beside a group commit", "Storage_Write/durability=fsync/record=1KiB/writers=64x5/partitions=64", "MB/s", "bare-group-MB/s", "x-bare-group"},
	{"Engine: 10 KiB records, beside a group commit", "Storage_Write/durability=fsync/record=10KiB/writers=64x5/partitions=64", "MB/s", "bare-group-MB/s", "x-bare-group"},
	{"Engine: 64 KiB batches, beside a group commit", "Storage_Write/durability=fsync/batch=64KiB/writers=8x5/partitions=8", "MB/s", "bare-group-MB/s", "x-bare-group"},
	{"Engine: p50 at half load, beside one fdatasync", "Storage_Write/durability=fsync/record=1KiB/rate=half", "p50-us", "fdatasync-p50-us", "x-fdatasync-p50"},
	{"Engine: cold sequential reads", "Storage_Sequential/cold/readers=64/io=uring", "MB/s", "bare-MB/s", "x-bare-reads"},
	{"Engine: cold random reads", "Storage_Random/cold/batch=4KiB/readers=8/io=uring", "records/s", "bare-reads/s", "x-bare-reads"},
}

const (
	hardwareTitle = "How near is the hardware's limit?"
	hardwareNote  = "A bare program does only the I/O, on the same disk and in the same rounds, so a ratio of 1 is the limit. " +
		"Every write is flushed, and the engine runs without a network"
)

var hardwareHeadings = []string{"Load", "StreamBus", "Bare program", "Ratio"}

func hardwareRows(s set) (rows []tableRow) {
	for _, w := range limits {
		if r, ok := s.find(w.bench); ok {
			rows = append(rows, tableRow{r, []string{w.title, r.format(w.own), r.format(w.bare), ratioCell(r, w.ratio)}})
		}
	}
	return rows
}

func (d *doc) hardware() {
	if rows := hardwareRows(d.results); len(rows) > 0 {
		d.section(hardwareTitle, hardwareNote+" "+method("units")+".")
		d.table(hardwareHeadings, rows)
	}
}
