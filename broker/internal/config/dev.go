package config

import "strings"

// DevSource is the Source of a value from the development profile.
const DevSource = "--dev"

// devProfile makes a broker start and stop quickly and use little disk and memory. It gives up no durability, and any
// other source overrides it.
var devProfile = []string{
	"commit.log.initial.file.bytes=262144",
	"commit.log.file.bytes=16842752", // holds the largest batch of an internal topic
	"commit.log.files=2",
	"log.reserve.bytes=0",
	"large.batch.cache.bytes=0",
	"group.initial.rebalance.delay.ms=0",
	"group.consumer.min.heartbeat.interval.ms=100",
	"group.consumer.heartbeat.interval.ms=500", // members learn of a new assignment from a heartbeat
	"group.share.min.heartbeat.interval.ms=100",
	"group.share.heartbeat.interval.ms=500",
	"offsets.topic.num.partitions=1",
	"transaction.state.log.num.partitions=1",
	"replication.factor.cap.enable=true",
}

func (l *loader) dev() {
	for _, kv := range devProfile {
		key, raw, _ := strings.Cut(kv, "=")
		l.put(entry{key, raw, DevSource})
	}
}
