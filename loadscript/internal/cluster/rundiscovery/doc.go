// Package rundiscovery lets the runs on one cluster discover each other. With it, no run deletes a topic or joins a
// group that another still uses, the leftovers of a killed run are recognized, and the segments of a distributed run
// synchronize (Barrier). It only stores and reports; package setup decides what to create and delete.
//
// The run list needs no service besides the cluster and no synchronized clocks. Each run owns a consumer group without
// members, whose committed offsets are its entries:
//
//	group loadscript-run-9f3a4c0b…    topic orders    partition 0    offset: the log end, or more    metadata: Entry as JSON
//
// A run is alive while its offsets advance or, on the same machine, while its process exists. A run that is done
// with a topic marks its entry as released before it looks for other users, so that of two runs that end together at
// least one sees that it is the last.
package rundiscovery
