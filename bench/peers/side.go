package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/internal/child"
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

// kafkaJVM has the heap and GC options of Kafka 4.x's start scripts (bin/kafka-server-start.sh,
// bin/kafka-run-class.sh).
var kafkaJVM = []string{"-Xmx1G", "-Xms1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
	"-XX:+ExplicitGCInvokesConcurrent", "-Djava.awt.headless=true", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"}

// kafkaNoDelays makes Kafka remove a deleted topic's files immediately, and use StreamBus's initial rebalance delay.
var kafkaNoDelays = []string{"log.segment.delete.delay.ms=1", "log.initial.task.delay.ms=1", "group.initial.rebalance.delay.ms=500"}

// maxLong is Kafka's default flush interval: never.
const maxLong = "9223372036854775807"

func (p *paths) sides() []side {
	ours := func(program string, set ...string) func(dir, addr string) ([]string, error) {
		return func(dir, addr string) ([]string, error) {
			args := []string{program, "broker", "--data-dir", dir, "--set", "listeners=PLAINTEXT://" + addr, "--set", "http.listeners="}
			for _, s := range set {
				args = append(args, "--set", s)
			}
			return args, nil
		}
	}
	return []side{
		{streambus, "defaults", ours(p.streambus), openKafka, true, true},
		{"streambus-page-cache", "log.flush.interval.messages=" + maxLong,
			ours(p.streambus, "log.flush.interval.messages="+maxLong), openKafka, true, false},
		{"kafka", "defaults, one node (KRaft), " + strings.Join(kafkaNoDelays, " ") + "; JVM " +
			strings.Join(kafkaJVM[:len(kafkaJVM)-2], " "), p.kafka(), openKafka, true, true},
		{"kafka-flush", "log.flush.interval.messages=1, which is flush.messages=1 for all topics; otherwise as kafka",
			p.kafka("log.flush.interval.messages=1"), openKafka, true, false},
		{"nats", "JetStream, file storage, defaults (a flush every 2 minutes)", p.nats(), openNATS, false, false},
		{"nats-sync", "JetStream, file storage, sync_interval: always", p.nats("always"), openNATS, false, false},
		{baseline, "another streambus program, defaults", ours(p.baseline), openKafka, true, true},
	}
}

// kafka returns a function that formats a log directory and returns the command of a combined broker and controller.
func (p *paths) kafka(set ...string) func(dir, addr string) ([]string, error) {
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
`, addr, controller, dir, strings.Join(slices.Concat(kafkaNoDelays, set), "\n"))
		if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
			return nil, err
		}
		java := append([]string{"java", "-cp", filepath.Join(p.jars, "*")}, kafkaJVM...)
		format := append(append([]string{}, java...), "-XX:TieredStopAtLevel=1", "kafka.tools.StorageTool", "format",
			"-t", "U3RyZWFtQnVzUGVlcnMtMQ", "-c", config)
		if out, err := exec.Command(format[0], format[1:]...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("format Kafka's log directory: %w: %s", err, out)
		}
		return append(java, "kafka.Kafka", config), nil
	}
}

// nats returns the command that runs this program as a NATS server.
func (p *paths) nats(sync ...string) func(dir, addr string) ([]string, error) {
	return func(dir, addr string) ([]string, error) {
		return append([]string{p.self, serveNATS, dir, addr}, sync...), nil
	}
}

// process is a running side.
type process struct {
	cmd    *exec.Cmd
	addr   string
	dir    string
	exited chan struct{}
	log    tail
}

// start runs a side's command in a new directory under root.
func (s *side) start(root string) (*process, error) {
	dir, err := os.MkdirTemp(root, s.name+"-")
	if err != nil {
		return nil, err
	}
	p := &process{dir: dir, exited: make(chan struct{})}
	if p.addr, err = child.FreeAddr("127.0.0.1"); err != nil {
		return nil, err
	}
	command, err := s.command(filepath.Join(dir, "data"), p.addr)
	if err != nil {
		return nil, err
	}
	p.cmd = exec.Command(command[0], command[1:]...)
	p.cmd.Stdout, p.cmd.Stderr = &p.log, &p.log
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		_ = p.cmd.Wait() // its log shows why it exited
		close(p.exited)
	}()
	return p, nil
}

// stop kills the process and removes its data.
func (p *process) stop() error {
	_ = p.cmd.Process.Kill() // its data is disposable
	<-p.exited
	return os.RemoveAll(p.dir)
}

// await calls try until it succeeds, the process ends, or three minutes have passed.
func (p *process) await(ctx context.Context, try func() error) error {
	limit := time.After(3 * time.Minute)
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		case <-p.exited:
			return fmt.Errorf("the broker exited: %s", p.log.String())
		case <-limit:
			return fmt.Errorf("still failing after three minutes: %w: %s", err, p.log.String())
		}
	}
}

// cpu returns the process's CPU time (clock_getcpuclockid(3)).
func (p *process) cpu() (time.Duration, error) {
	const scheduled = 2 // CPUCLOCK_SCHED
	var t unix.Timespec
	err := unix.ClockGettime(^int32(p.cmd.Process.Pid)<<3|scheduled, &t)
	return time.Duration(t.Nano()), err
}

// memoryMiB returns the process's RSS.
func (p *process) memoryMiB() (float64, error) {
	kib, err := p.procField("status", "VmRSS")
	return float64(kib) / 1024, err
}

// diskRead returns the bytes read from disk on behalf of the process.
func (p *process) diskRead() (int64, error) { return p.procField("io", "read_bytes") }

// procField reads a number from one of the process's files in /proc.
func (p *process) procField(file, name string) (int64, error) {
	path := fmt.Sprintf("/proc/%d/%s", p.cmd.Process.Pid, file)
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	_, after, ok := strings.Cut(string(text), "\n"+name+":")
	if f := strings.Fields(after); ok && len(f) > 0 {
		return strconv.ParseInt(f[0], 10, 64)
	}
	return 0, fmt.Errorf("%s has no %s", path, name)
}

// tail keeps the last 4 KiB of a process's output. It is safe for concurrent use.
type tail struct {
	mu sync.Mutex
	b  []byte
}

func (t *tail) Write(p []byte) (int, error) {
	const maxBytes = 4 << 10
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.b = append(t.b, p...); len(t.b) > maxBytes {
		t.b = t.b[len(t.b)-maxBytes:]
	}
	return len(p), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(bytes.TrimSpace(t.b))
}
