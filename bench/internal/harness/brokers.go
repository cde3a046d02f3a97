package harness

import (
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/internal/launch"
)

// Command returns the command of a server that keeps its files in dir, which exists, and listens at addr.
type Command func(dir, addr string) (*exec.Cmd, error)

// PageCache is the setting with which StreamBus acknowledges without flushing. It is Kafka's default.
const PageCache = "log.flush.interval.messages=9223372036854775807"

// StreamBus returns the command of a broker with a plaintext listener and no HTTP listener, unless settings say
// otherwise.
func StreamBus(program string, settings ...string) Command {
	return func(dir, addr string) (*exec.Cmd, error) {
		own := []string{"listeners=PLAINTEXT://" + addr, "http.listeners="}
		return launch.Broker(program, filepath.Join(dir, "data"), append(own, settings...)...), nil
	}
}

// The JVM options of Kafka 4.x's start scripts (bin/kafka-server-start.sh, bin/kafka-run-class.sh).
const (
	KafkaHeap = "-Xmx1G -Xms1G"
	KafkaJVM  = "-server -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent"
)

// KafkaNoDelays makes Kafka remove a deleted topic's files immediately, and use StreamBus's initial rebalance delay.
const KafkaNoDelays = "log.segment.delete.delay.ms=1 log.initial.task.delay.ms=1 group.initial.rebalance.delay.ms=500"

// Kafka returns the command of an Apache Kafka node that is broker and controller. Building the command formats the
// node's log directory.
func Kafka(jars string, settings ...string) Command {
	return func(dir, addr string) (*exec.Cmd, error) {
		return launch.Kafka{Jars: jars, JVM: KafkaHeap + " " + KafkaJVM, Dir: dir,
			Listeners: []launch.Listener{{Name: "PLAINTEXT", Addr: addr}},
			Settings:  append(strings.Fields(KafkaNoDelays), settings...)}.Command()
	}
}

// FreeAddr returns a loopback address for a server to listen at.
func FreeAddr() (string, error) { return child.FreeAddr("127.0.0.1") }
