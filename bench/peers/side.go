package main

import (
	"strings"

	"github.com/streambus/streambus/bench/internal/harness"
)

// side is a broker with one durability setting.
type side struct {
	name      string // streambus-fsync, kafka, …
	settings  string // description of the non-default settings
	command   func(dir, addr string) ([]string, error)
	open      func(addr string) driver
	kafka     bool // Kafka-compatible, so Kafka's tools and loadscript can drive it
	sustained bool // takes part in the sustained loads
}

// Names of special sides. The device has results but no process, and newBroker has a process for each load.
const (
	streambus = "streambus-fsync"
	baseline  = "baseline"
	device    = "device"
	newBroker = "new"
)

// paths holds the locations of the programs, relative to the project root.
type paths struct{ streambus, baseline, loadscript, jars, self string }

// maxLong is Kafka's default flush interval: never.
const maxLong = "9223372036854775807"

func (p *paths) sides() []side {
	ours := harness.StreamBus
	return []side{
		{streambus, "defaults", ours(p.streambus), openKafka, true, true},
		{"streambus-page-cache", "log.flush.interval.messages=" + maxLong,
			ours(p.streambus, "log.flush.interval.messages="+maxLong), openKafka, true, false},
		{"kafka", "defaults, one node (KRaft), " + strings.Join(harness.KafkaNoDelays, " ") + "; JVM " +
			strings.Join(harness.KafkaJVM[:len(harness.KafkaJVM)-2], " "), p.kafka(), openKafka, true, true},
		{"kafka-flush", "log.flush.interval.messages=1, which is flush.messages=1 for all topics; otherwise as kafka",
			p.kafka("log.flush.interval.messages=1"), openKafka, true, false},
		{"nats", "JetStream, file storage, defaults (a flush every 2 minutes)", p.nats(), openNATS, false, false},
		{"nats-sync", "JetStream, file storage, sync_interval: always", p.nats("always"), openNATS, false, false},
		{baseline, "another streambus program, defaults", ours(p.baseline), openKafka, true, true},
	}
}

// kafka returns the command of an Apache Kafka broker.
func (p *paths) kafka(set ...string) func(dir, addr string) ([]string, error) {
	return harness.Kafka(p.jars, set...)
}

// nats returns the command that runs this program as a NATS server.
func (p *paths) nats(sync ...string) func(dir, addr string) ([]string, error) {
	return func(dir, addr string) ([]string, error) {
		return append([]string{p.self, serveNATS, dir, addr}, sync...), nil
	}
}
