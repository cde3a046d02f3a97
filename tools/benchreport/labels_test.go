package main

import "testing"

func TestLabelsAreWords(t *testing.T) {
	for name, want := range map[string]string{
		"Storage_Write/durability=fsync/record=1KiB/writers=64x5/partitions=1000": "Storage Write, flushed, 1 KiB records, " +
			"64 writers with 5 in flight, 1,000 partitions",
		"A/partitions=1x100/brokers=1/rate=1k/s": "A, 1 topic of 100 partitions, 1 broker, 1k records/s",
		"A/cold/rate=10000/new=x":                "A, cold, 10,000 records/s, new x",
	} {
		if got := describeName(name); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
