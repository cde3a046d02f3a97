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

// StreamBus returns the command of a standalone broker.
func StreamBus(program string, set ...string) func(dir, addr string) ([]string, error) {
	return func(dir, addr string) ([]string, error) {
		args := []string{program, "broker", "--data-dir", dir, "--set", "listeners=PLAINTEXT://" + addr, "--set", "http.listeners="}
		for _, s := range set {
			args = append(args, "--set", s)
		}
		return args, nil
	}
}

// KafkaJVM has the heap and GC options of Kafka 4.x's start scripts (bin/kafka-server-start.sh,
// bin/kafka-run-class.sh).
var KafkaJVM = []string{"-Xmx1G", "-Xms1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
	"-XX:+ExplicitGCInvokesConcurrent", "-Djava.awt.headless=true", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"}

// KafkaNoDelays makes Kafka remove a deleted topic's files immediately, and use StreamBus's initial rebalance delay.
var KafkaNoDelays = []string{"log.segment.delete.delay.ms=1", "log.initial.task.delay.ms=1", "group.initial.rebalance.delay.ms=500"}

// Kafka returns a function that formats a log directory and returns the command of a combined broker and controller.
func Kafka(jars string, set ...string) func(dir, addr string) ([]string, error) {
	return func(dir, addr string) ([]string, error) {
		controller, err := child.FreeAddr("127.0.0.1")
		if err != nil {
			return nil, err
		}
		config := filepath.Join(filepath.Dir(dir), "server.properties")
		text := fmt.Sprintf(`process.roles=broker,controller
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
`, addr, controller, dir, strings.Join(slices.Concat(KafkaNoDelays, set), "\n"))
		if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
			return nil, err
		}
		java := append([]string{"java", "-cp", filepath.Join(jars, "*")}, KafkaJVM...)
		format := append(append([]string{}, java...), "-XX:TieredStopAtLevel=1", "kafka.tools.StorageTool", "format",
			"-t", "U3RyZWFtQnVzUGVlcnMtMQ", "-c", config)
		if out, err := exec.Command(format[0], format[1:]...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("format Kafka's log directory: %w: %s", err, out)
		}
		return append(java, "kafka.Kafka", config), nil
	}
}
