//go:build clients

package clients

import (
	"bufio"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/internal/testsupport/launch"
)

// driver runs the producers and consumers of one library. No method waits. A client's name is also its client ID, and its group
// ID or transactional ID. The driver reports what the application sees, in lines:
//
//	ack NAME N…                        these records are delivered, or their transaction is committed
//	record NAME TOPIC PARTITION VALUE  a consumer has got a record; a tombstone's value is null
//	error NAME KIND DETAIL…            the application has got an error; KIND is the same in every run
//	done NAME                          the burst has ended
//
// Clients keep their defaults, except for timeouts, backoffs and retry limits that would make a result depend on the machine's speed.
type driver interface {
	send(b burst)
	// consume starts a group member, which resets to the earliest offset and continues after errors.
	consume(name string, topics []string)
	close(name string)
}

// burst tells a producer to send the records "NAME N" for consecutive N, 20 ms apart, to partition N modulo partitions, with
// acks=all. The producer is created if its name is new. It is idempotent unless the name ends in "-plain". If the name ends in
// "-txn", the burst is a transaction.
type burst struct {
	name, topic              string
	partitions, first, count int
	keep                     bool // the producer stays open for another burst
}

func isTransactional(producer string) bool { return strings.HasSuffix(producer, "-txn") }
func isIdempotent(producer string) bool    { return !strings.HasSuffix(producer, "-plain") }

// libraries starts the driver of each library. A name has no hyphen, because that separates it from the rest of a client's name.
var libraries = map[string]func(*reporters) driver{
	"aiokafka":     pythonDriver("aiokafka"),
	"franz":        startFranzDriver,
	"java":         javaDriver("kafka-4"),
	"java3":        javaDriver("kafka-3"),
	"kafkago":      func(r *reporters) driver { return r.startProgram(buildSarama(r.t, "kafkago")) },
	"kafkajs":      nodeDriver("kafkajs"),
	"kafkapython":  pythonDriver("kafka-python"),
	"kcat":         func(r *reporters) driver { return &kcatDriver{r: r} },
	"librdkafka":   pythonDriver("librdkafka"),
	"platformatic": nodeDriver("platformatic"),
	"sarama":       saramaDriver("default"),
	"saramamax":    saramaDriver("max"),
}

// hasRole reports whether a library has a kind of client. kafka-go's producer is never idempotent.
func hasRole(library, role string) bool {
	return library != "kafkago" || role == "consumer" || role == "plain"
}

func libraryOf(client string) string {
	library, _, _ := strings.Cut(client, "-")
	return library
}

func javaDriver(version string) func(*reporters) driver {
	return func(r *reporters) driver {
		jars := requireJars(r.t, version)
		classes, err := compileJava(r.t.Context(), jars, "Reporting.java")
		harness.Must(r.t, err)
		args := jvm(jars, "Reporting")
		args[1] += ":" + classes
		return r.startProgram("java", args...)
	}
}

func pythonDriver(library string) func(*reporters) driver {
	return func(r *reporters) driver {
		return r.startProgram(filepath.Join(requireJars(r.t, "python"), "bin", "python"), "-B", "python/reporting.py", library)
	}
}

func nodeDriver(library string) func(*reporters) driver {
	return func(r *reporters) driver {
		return r.startProgram("env", "NODE_PATH="+filepath.Join(requireJars(r.t, "node"), "node_modules"),
			filepath.Join(requireJars(r.t, "nodejs"), "node"), "node/reporting.js", library)
	}
}

func saramaDriver(version string) func(*reporters) driver {
	return func(r *reporters) driver { return r.startProgram(buildSarama(r.t, "reporting"), version) }
}

// programDriver writes each call as a line to a program, which prints the reports.
type programDriver func(words ...any)

func (p programDriver) send(b burst) { p("send", b.name, b.topic, b.partitions, b.first, b.count) }
func (p programDriver) consume(name string, topics []string) {
	p("consume", name, strings.Join(topics, ","))
}
func (p programDriver) close(name string) { p("close", name) }

// seenRecord is a record that was read from a partition.
type seenRecord struct {
	partition string // with its topic
	value     string // without the producer's name
}

// reporters runs clients of several libraries, and collects their reports by the clients' names.
type reporters struct {
	t       *testing.T
	seeds   []string
	drivers map[string]driver

	mu       sync.Mutex
	running  map[string]burst
	acked    map[string][]int
	consumed map[string][]seenRecord
	errs     map[string]map[string]string // the first detail of each kind
}

func startReporters(t *testing.T, seeds []string, names ...string) *reporters {
	r := &reporters{t: t, seeds: seeds, drivers: map[string]driver{}, running: map[string]burst{}, acked: map[string][]int{},
		consumed: map[string][]seenRecord{}, errs: map[string]map[string]string{}}
	for _, name := range names {
		r.drivers[name] = libraries[name](r)
	}
	return r
}

// startProgram starts a program whose last argument is the bootstrap addresses.
func (r *reporters) startProgram(name string, args ...string) programDriver {
	cmd := exec.CommandContext(r.t.Context(), name, append(args, strings.Join(r.seeds, ","))...)
	var log launch.Log
	cmd.Stderr, cmd.SysProcAttr = &log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	in, err := cmd.StdinPipe()
	harness.Must(r.t, err)
	out, err := cmd.StdoutPipe()
	harness.Must(r.t, err)
	harness.Must(r.t, cmd.Start())
	var reading sync.WaitGroup
	r.t.Cleanup(reading.Wait) // the context has killed the program
	reading.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			r.report(lines.Text())
		}
		if err := cmd.Wait(); r.t.Context().Err() == nil {
			r.t.Errorf("%s has exited: %v\n%s", cmd, err, log.Tail(4000))
		}
	})
	return func(words ...any) { _, _ = fmt.Fprintln(in, words...) } // it fails only after the exit
}

// report takes one line of a driver.
func (r *reporters) report(words ...any) {
	f := strings.Fields(fmt.Sprintln(words...))
	if len(f) < 2 {
		return
	}
	name := f[1]
	r.mu.Lock()
	defer r.mu.Unlock()
	switch f[0] {
	case "ack":
		for _, number := range f[2:] {
			n, _ := strconv.Atoi(number)
			r.acked[name] = append(r.acked[name], n)
		}
	case "record":
		r.consumed[name] = append(r.consumed[name], seenRecord{f[2] + " " + f[3], strings.Join(f[4:], " ")})
	case "error":
		if r.errs[name] == nil {
			r.errs[name] = map[string]string{}
		}
		if r.errs[name][f[2]] == "" {
			r.errs[name][f[2]] = strings.Join(f[3:], " ")
		}
	case "done":
		if b, ok := r.running[name]; ok && !b.keep {
			r.driverOf(name).close(name)
		}
		delete(r.running, name)
	}
}

func (r *reporters) driverOf(client string) driver { return r.drivers[libraryOf(client)] }

// start starts a burst of one producer.
func (r *reporters) start(b burst) {
	r.mu.Lock()
	r.running[b.name] = b
	r.mu.Unlock()
	r.driverOf(b.name).send(b)
}

// send starts a burst in each library, whose name it puts before the producer's.
func (r *reporters) send(b burst) {
	name := b.name
	for library := range r.drivers {
		b.name = library + "-" + name
		r.start(b)
	}
}

// isIdle reports whether a producer's last burst has ended.
func (r *reporters) isIdle(producer string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, running := r.running[producer]
	return !running
}

// hasConsumed reports whether a consumer has got a record with this value.
func (r *reporters) hasConsumed(consumer string, value int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.consumed[consumer], func(s seenRecord) bool { return s.value == strconv.Itoa(value) })
}

// hasFailed reports whether a client has reported an error.
func (r *reporters) hasFailed(client string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.errs[client]) > 0
}

// busy returns the number of bursts that have not ended.
func (r *reporters) busy() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.running)
}

// await waits until all bursts have ended. The caller may then read the reports without the lock.
func (r *reporters) await(ctx context.Context) {
	r.t.Helper()
	for ; ; time.Sleep(20 * time.Millisecond) {
		r.mu.Lock()
		left, names := len(r.running), fmt.Sprint(r.running)
		r.mu.Unlock()
		if left == 0 {
			return
		}
		if ctx.Err() != nil {
			r.t.Fatalf("these producers are stuck: %s", names)
		}
	}
}
