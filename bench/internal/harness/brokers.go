package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/child"
)

// Command returns the command of a server that keeps its files in dir, which exists, and listens at addr.
type Command func(dir, addr string) (*exec.Cmd, error)

// PageCache is the setting with which StreamBus acknowledges without flushing. It is Kafka's default.
const PageCache = "log.flush.interval.messages=9223372036854775807"

// StreamBus returns the command of a broker with a plaintext listener and no HTTP listener, unless settings say
// otherwise.
func StreamBus(program string, settings ...string) Command {
	return func(dir, addr string) (*exec.Cmd, error) {
		args := []string{"broker", "--data-dir", filepath.Join(dir, "data")}
		for _, s := range slices.Concat([]string{"listeners=PLAINTEXT://" + addr, "http.listeners="}, settings) {
			args = append(args, "--set", s)
		}
		return exec.Command(program, args...), nil
	}
}

// The JVM options of Kafka 4.x's start scripts (bin/kafka-server-start.sh, bin/kafka-run-class.sh).
const (
	KafkaHeap = "-Xmx1G -Xms1G"
	KafkaJVM  = "-server -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent"
)

// KafkaNoDelays makes Kafka remove a deleted topic's files immediately, and use StreamBus's initial rebalance delay.
const KafkaNoDelays = "log.segment.delete.delay.ms=1 log.initial.task.delay.ms=1 group.initial.rebalance.delay.ms=500"

// Java returns the arguments with which java runs a class of the Kafka jars in a directory. options are JVM options,
// separated by spaces, that include the heap size.
func Java(jars, options, class string, args ...string) []string {
	return slices.Concat(strings.Fields(options+" "+KafkaJVM), []string{"-Djava.awt.headless=true",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", filepath.Join(jars, "*"), class}, args)
}

const kafkaProperties = `process.roles=broker,controller
node.id=1
controller.quorum.voters=1@%[2]s
listeners=PLAINTEXT://%[1]s,CONTROLLER://%[2]s
advertised.listeners=PLAINTEXT://%[1]s
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
controller.listener.names=CONTROLLER
log.dirs=%[3]s
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
%[4]s
`

// Kafka returns the command of an Apache Kafka node that is broker and controller. Building the command formats the
// node's log directory.
func Kafka(jars string, settings ...string) Command {
	return func(dir, addr string) (*exec.Cmd, error) {
		controller, err := FreeAddr()
		if err != nil {
			return nil, err
		}
		config := filepath.Join(dir, "server.properties")
		text := fmt.Appendf(nil, kafkaProperties, addr, controller, filepath.Join(dir, "data"),
			strings.Join(append(strings.Fields(KafkaNoDelays), settings...), "\n"))
		if err := os.WriteFile(config, text, 0o600); err != nil {
			return nil, err
		}
		format := Java(jars, KafkaHeap+" -XX:TieredStopAtLevel=1", "kafka.tools.StorageTool", "format",
			"-t", "U3RyZWFtQnVzUGVlcnMtMQ", "-c", config)
		if out, err := exec.Command("java", format...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("format Kafka's log directory: %w: %s", err, out)
		}
		return exec.Command("java", Java(jars, KafkaHeap, "kafka.Kafka", config)...), nil
	}
}

// FreeAddr returns a loopback address for a server to listen at.
func FreeAddr() (string, error) { return child.FreeAddr("127.0.0.1") }
