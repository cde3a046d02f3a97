package main

const writes = "Storage_" + flushed

// limits compare StreamBus with a bare program that does only the I/O. own, bare and ratio are units of the benchmark.
var limits = []struct{ title, bench, own, bare, ratio string }{
	{"Broker: 1 MB batches, beside the raw device", "Sustained/load=sustained-1MB/measure=sustained-MB_s/better=more/peer=device", "streambus", "peer", "x-peer"},
	{"Broker: default batches, beside the raw device", "Sustained/load=sustained-stock/measure=sustained-MB_s/better=more/peer=device", "streambus", "peer", "x-peer"},
	{"Broker: 1 MB batches, beside the raw device", "Sustained/load=1MB/measure=synced-MB_s/better=more/peer=device", "streambus", "peer", "x-peer"},
	{"Broker: default batches, beside the raw device", "Sustained/load=stock/measure=synced-MB_s/better=more/peer=device", "streambus", "peer", "x-peer"},
	{"Broker: p50 at 100 MB/s, beside bare flushes at that rate", "Sustained/load=steady/measure=e2e-p50-us/better=less/peer=device", "streambus", "peer", "x-peer"},
	{"Engine: 1 KiB records (burst), beside a log", writes + "record=1KiB/writers=64x5/partitions=64", "MB/s", "bare-group-MB/s", "x-bare-group"},
	{"Engine: 10 KiB records (burst), beside a log", writes + "record=10KiB/writers=64x5/partitions=64", "MB/s", "bare-group-MB/s", "x-bare-group"},
	{"Engine: 64 KiB batches (burst), beside a log", writes + "batch=64KiB/writers=8x5/partitions=8", "MB/s", "bare-group-MB/s", "x-bare-group"},
	{"Engine: 1 KiB records (sustained), beside a log and files", writes + "record=1KiB/writers=64x5/partitions=64/sustained", "MB/s", "bare-partitioned-MB/s", "x-bare-partitioned"},
	{"Engine: 64 KiB batches (sustained), beside a log and files", writes + "batch=64KiB/writers=8x5/partitions=8/sustained", "MB/s", "bare-partitioned-MB/s", "x-bare-partitioned"},
	{"Engine: p50 at half load, beside one fdatasync", writes + "record=1KiB/rate=half", "p50-us", "fdatasync-p50-us", "x-fdatasync-p50"},
	{"Engine: cold sequential reads", "Storage_Sequential/first/readers=64/io=uring", "MB/s", "bare-MB/s", "x-bare-reads"},
	{"Engine: the same, by a later reader", "Storage_Sequential/cold/readers=64/io=uring", "MB/s", "bare-MB/s", "x-bare-reads"},
	{"Engine: cold random reads", "Storage_Random/cold/batch=4KiB/readers=8/io=uring", "records/s", "bare-reads/s", "x-bare-reads"},
}

const (
	hardwareTitle = "How near is the hardware's limit?"
	hardwareNote  = "A bare program does only the I/O, on the same disk and in the same rounds, so a ratio of 1 is the limit. " +
		"Every write is flushed."
)

var hardwareHeadings = []string{"Load", "StreamBus", "Bare program", "Ratio"}

func hardwareRows(s set) (rows []tableRow) {
	for _, w := range limits {
		for _, r := range s.setups(w.bench) {
			rows = append(rows, tableRow{from: r, cells: []string{w.title + r.extent() + r.setupNote(), r.format(w.own), r.format(w.bare), ratioCell(r, w.ratio)}})
		}
	}
	return rows
}
