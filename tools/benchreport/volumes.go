package main

// volumeCases are the cases of bench/volumes.sh.
var volumeCases = []labelled{
	{"steady", "All are steady"}, {"pausing", "Each pauses for 100 ms in every 6 s, in turn"}, {"one-slow", "One takes 10 ms"},
}

// volumes writes the table of `make benchmark-volumes`.
func (d *doc) volumes() {
	var rows []tableRow
	for _, c := range volumeCases {
		for _, r := range d.results.setups("Volumes/disks=" + c.name) {
			rows = append(rows, tableRow{from: r, cells: []string{c.title + r.setupNote(),
				r.format("p50-us"), r.format("p99-us"), r.format("p99.9-us"), r.format("cores")}})
		}
	}
	if len(rows) > 0 {
		d.section("A cluster on cloud volumes", "Three brokers with TLS each have a model volume with 1 ms of latency. "+
			"Latency is end to end, with `acks=all` "+method("a-cluster-on-volumes")+".")
		d.table([]string{"Volumes", "p50", "p99", "p99.9", "CPU of all brokers"}, rows)
	}
}
