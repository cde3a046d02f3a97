package main

import (
	"os/exec"

	"github.com/streambus/streambus/bench/internal/harness"
)

// side is a broker with one durability setting.
type side struct {
	name      string // streambus-fsync, kafka, …
	settings  string // description of the non-default settings
	command   harness.Command
	open      func(addr string) driver
	kafka     bool // Kafka-compatible, so Kafka's tools and loadscript can drive it
	sustained bool // takes part in the sustained loads
}

// Names of special sides. The device and the bare server have no process, and newBroker has a process for each load.
const (
	streambus = "streambus-fsync"
	pageCache = "streambus-page-cache"
	baseline  = "baseline"
	device    = "device"
	bareSide  = "bare-server"
	newBroker = "new"
)

// paths holds the locations of the programs, relative to the project root.
type paths struct{ streambus, baseline, loadscript, jars, self string }

// retentionCheck lets the segments of the steady load expire while it runs. The default is five minutes.
const retentionCheck = "log.retention.check.interval.ms=1000"

func (p *paths) sides() []side {
	return []side{
		{streambus, "defaults, " + retentionCheck, harness.StreamBus(p.streambus, retentionCheck), openKafka, true, true},
		{pageCache, harness.PageCache + " " + retentionCheck, harness.StreamBus(p.streambus, harness.PageCache, retentionCheck), openKafka, true, false},
		{"kafka", "defaults, one node (KRaft), " + retentionCheck + " " + harness.KafkaNoDelays + "; JVM " +
			harness.KafkaHeap + " " + harness.KafkaJVM,
			harness.Kafka(p.jars, retentionCheck), openKafka, true, true},
		{"kafka-flush", "log.flush.interval.messages=1, which is flush.messages=1 for all topics; otherwise as kafka",
			harness.Kafka(p.jars, "log.flush.interval.messages=1", retentionCheck), openKafka, true, false},
		{"nats", "JetStream, file storage, defaults (a flush every 2 minutes)", p.nats(), openNATS, false, false},
		{"nats-sync", "JetStream, file storage, sync_interval: always", p.nats("always"), openNATS, false, false},
		{baseline, "another streambus program, defaults, " + retentionCheck, harness.StreamBus(p.baseline, retentionCheck), openKafka, true, true},
	}
}

// nats returns the command that runs this program as a NATS server.
func (p *paths) nats(sync ...string) harness.Command {
	return func(dir, addr string) (*exec.Cmd, error) {
		return exec.Command(p.self, append([]string{serveNATS, dir, addr}, sync...)...), nil
	}
}
