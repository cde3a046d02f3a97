//go:build linux

package main

import (
	"os/exec"

	"github.com/streambus/streambus/bench/internal/harness"
)

// side is a broker or a cluster with one durability setting.
type side struct {
	name      string                            // streambus-fsync, kafka, …
	settings  string                            // description of the non-default settings
	commands  func() ([]harness.Command, error) // of its processes
	open      func(addr string) driver
	sustained bool // takes part in the sustained loads
}

// alone returns the commands of a side with one process.
func alone(command harness.Command) func() ([]harness.Command, error) {
	return func() ([]harness.Command, error) { return []harness.Command{command}, nil }
}

// Names of special sides. The device and the bare server have no process.
const (
	streambus = "streambus-fsync"
	pageCache = "streambus-page-cache"
	baseline  = "baseline"
	device    = "device"
	bareSide  = "bare-server"
)

// paths holds the locations of the programs, relative to the project root.
type paths struct {
	streambus, baseline, loadscript, jars, self string
	certs                                       harness.Certificates // with -tls
}

// tlsSettings is printed above the results of -tls.
const tlsSettings = "TLS 1.3 with AES-128-GCM on every listener, one P-256 certificate, mTLS between brokers and controllers"

// kafkaTLS returns Kafka's TLS settings, if any. Java would choose AES-256, which costs more than Go's choice.
func (p *paths) kafkaTLS(cluster bool) []string {
	if p.certs == "" {
		return nil
	}
	return append(p.certs.Settings(cluster), "ssl.cipher.suites=TLS_AES_128_GCM_SHA256", "listener.name.controller.ssl.client.auth=required")
}

// retentionCheck lets the segments of the steady load expire while it runs. The default is five minutes.
const retentionCheck = "log.retention.check.interval.ms=1000"

// kafkaSettings describes what harness.Kafka sets.
const kafkaSettings = harness.KafkaNoDelays + "; JVM " + harness.KafkaHeap + " " + harness.KafkaJVM

func (p *paths) sides() []side {
	ours, theirs := append(p.certs.Settings(false), retentionCheck), append(p.kafkaTLS(false), retentionCheck)
	return []side{
		{name: streambus, settings: "defaults, " + retentionCheck,
			commands: alone(harness.StreamBus(p.streambus, ours...)), open: openKafka, sustained: true},
		{name: pageCache, settings: harness.PageCache + " " + retentionCheck,
			commands: alone(harness.StreamBus(p.streambus, harness.PageCache, retentionCheck)), open: openKafka},
		{name: "kafka", settings: "defaults, one node (KRaft), " + retentionCheck + " " + kafkaSettings,
			commands: alone(harness.Kafka(p.jars, theirs...)), open: openKafka, sustained: true},
		{name: kafkaFlush, settings: "log.flush.interval.messages=1, which is flush.messages=1 for all topics; otherwise as kafka",
			commands: alone(harness.Kafka(p.jars, "log.flush.interval.messages=1", retentionCheck)), open: openKafka},
		{name: "nats", settings: "JetStream, file storage, defaults (a flush every 2 minutes)", commands: alone(p.nats()), open: openNATS},
		{name: "nats-sync", settings: "JetStream, file storage, sync_interval: always", commands: alone(p.nats("always")), open: openNATS},
		{name: baseline, settings: "another streambus program, defaults, " + retentionCheck,
			commands: alone(harness.StreamBus(p.baseline, ours...)), open: openKafka, sustained: true},
	}
}

// nats returns the command that runs this program as a NATS server.
func (p *paths) nats(sync ...string) harness.Command {
	return func(dir, addr string) (*exec.Cmd, error) {
		return exec.Command(p.self, append([]string{serveNATS, dir, addr}, sync...)...), nil
	}
}
