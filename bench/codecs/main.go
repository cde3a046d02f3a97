// Codecs measures a broker's CPU cost of accepting compressed batches, which it must decompress to validate. It
// interleaves StreamBus, StreamBus with compressed.records.check=false ("trusting"), and Apache Kafka.
//
//	make benchmark-codecs            go run ./bench/codecs [-count 5] [-mb 100] [-kib 64]
//
// Batches are prebuilt and pipelined over one connection. Kafka acknowledges from the page cache by default, so
// StreamBus is configured likewise. Results are the broker's CPU time per GB (10^9 bytes) of uncompressed records, as
// the median over the rounds. x-kafka and x-trusting are StreamBus / other within a round; lower is better. Each side
// is warmed up with five passes over all codecs.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/internal/stats"
	"github.com/streambus/streambus/wire"
)

var codecs = []struct {
	name  string
	codec batch.Codec
}{{"none", batch.None}, {"lz4", batch.LZ4}, {"snappy", batch.Snappy}, {"zstd", batch.Zstd}, {"gzip", batch.Gzip}}

func main() {
	count := flag.Int("count", 5, "rounds")
	mb := flag.Int("mb", 100, "MB (10^6 bytes) of records per round and codec")
	size := flag.Int("kib", 64, "KiB of records in a batch, before compression")
	bin := flag.String("bin", "bin", "directory with streambus and peers-kafka (or set KAFKA_JARS)")
	flag.Parse()
	if err := run(*count, *mb, *size<<10, *bin); err != nil {
		fmt.Fprintln(os.Stderr, "codecs:", err)
		os.Exit(1)
	}
}

// side is a running broker and the topic configuration to use on it.
type side struct {
	name   string
	broker *broker
	config map[string]string
}

func run(count, mb, size int, bin string) (err error) {
	root, err := os.MkdirTemp("", "streambus-codecs-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(root)) }()
	ours, err := startStreamBus(bin, filepath.Join(root, "streambus"))
	if err != nil {
		return err
	}
	defer ours.stop()
	kafka, err := startKafka(bin, filepath.Join(root, "kafka"))
	if err != nil {
		return err
	}
	defer kafka.stop()
	sides := []side{{"streambus", ours, nil}, {"trusting", ours, map[string]string{"compressed.records.check": "false"}},
		{"kafka", kafka, nil}}
	if err := warm(sides, mb, size); err != nil {
		return err
	}
	for _, c := range codecs {
		b, plain, err := build(c.codec, size)
		if err != nil {
			return err
		}
		n := max(mb*1e6/plain, 1)
		all := make([][]float64, len(sides))
		for round := -1; round < count; round++ { // round -1 is warm-up
			for i := range sides {
				s := &sides[(i+round+1)%len(sides)]
				spent, err := s.produce(fmt.Sprintf("%s-%s-%d", c.name, s.name, round+1), b, n)
				if err != nil {
					return fmt.Errorf("%s, %s: %w", s.name, c.name, err)
				}
				if round >= 0 {
					at := (i + round + 1) % len(sides)
					all[at] = append(all[at], spent.Seconds()/(float64(n)*float64(plain)/1e9))
				}
			}
		}
		fmt.Printf("BenchmarkCodec_Produce/codec=%s/batch=%dKiB\t%d\t%.1f ratio", c.name, size>>10, count, float64(plain)/float64(len(b)))
		report(sides, all)
	}
	return nil
}

// warm sends all codecs to each side several times, so that the JVM's JIT compilation settles.
func warm(sides []side, mb, size int) error {
	for turn := range 4 {
		for _, c := range codecs {
			b, plain, err := build(c.codec, size)
			if err != nil {
				return err
			}
			for i := range sides {
				if _, err := sides[i].produce(fmt.Sprintf("warm-%s-%s-%d", c.name, sides[i].name, turn), b,
					max(mb*1e6/plain, 1)); err != nil {
					return fmt.Errorf("%s, %s: %w", sides[i].name, c.name, err)
				}
			}
		}
	}
	return nil
}

// report completes a result line with each side's median and the first side's ratios to the others.
func report(sides []side, all [][]float64) {
	for i, s := range sides {
		fmt.Printf("\t%.3f %s-CPU-s/GB", stats.Median(all[i]), s.name)
	}
	for i, s := range sides[1:] {
		var x []float64
		for round, v := range all[i+1] {
			x = append(x, all[0][round]/v)
		}
		fmt.Printf("\t%.2f x-%[2]s\t%.2[3]f x-%[2]s:min\t%.2[4]f x-%[2]s:max", stats.Median(x), s.name, slices.Min(x), slices.Max(x))
	}
	fmt.Println()
}

// build returns a batch of JSON shop events of about 200 bytes each, and its uncompressed size.
func build(c batch.Codec, size int) (b batch.Batch, plain int, err error) {
	r := rand.New(rand.NewPCG(1, 2))
	var made batch.Builder
	for plain < size {
		v := fmt.Appendf(nil, `{"id":%d,"user":"u%d","state":"open","amount":%d.%02d,"session":"%016x","page":"/shop/item/%d","agent":"Mozilla/5.0 (X11; Linux x86_64)"}`,
			r.IntN(1e9), r.IntN(1e5), r.IntN(1000), r.IntN(100), r.Uint64(), r.IntN(3000))
		made.Add(time.Now(), fmt.Appendf(nil, "user-%d", r.IntN(1e5)), v)
		plain += len(v) + 20
	}
	b = made.Batch()
	plain = len(b)
	if c == batch.None {
		return b, plain, nil
	}
	packed, err := codec.Encode(make([]byte, batch.HeaderSize), c, b.Records())
	return b.Recoded(packed, c), plain, err
}

// produce sends the batch n times to a new topic and returns the broker's CPU time.
func (s *side) produce(topic string, b batch.Batch, n int) (time.Duration, error) {
	c, err := net.Dial("tcp", s.broker.addr)
	if err != nil {
		return 0, err
	}
	defer func() { _ = c.Close() }() // all responses were read
	if err := create(c, topic, s.config); err != nil {
		return 0, err
	}
	frame := wire.AppendRequestFrame(nil, wire.RequestHeader{Key: wire.KeyProduce, Version: 9, CorrelationID: 1,
		HasClientID: true}, &wire.ProduceRequest{
		Acks: 1, TimeoutMs: 30_000,
		Topics: []wire.ProduceRequestTopic{{Name: []byte(topic), Partitions: []wire.ProduceRequestPartition{{Records: b}}}},
	})
	if err := produceFirst(c, frame); err != nil {
		return 0, err
	}
	before, err := s.broker.cpu()
	if err != nil {
		return 0, err
	}
	slots := make(chan struct{}, 5) // limits the requests in flight
	sent := make(chan error, 1)
	go func() {
		for range n {
			slots <- struct{}{}
			if _, err := c.Write(frame); err != nil {
				sent <- err
				return
			}
		}
		sent <- nil
	}()
	for range n {
		if err := readAck(c); err != nil {
			_ = c.Close() // also stops the sender
			return 0, err
		}
		<-slots
	}
	if err := <-sent; err != nil {
		return 0, err
	}
	after, err := s.broker.cpu()
	return after - before, err
}

// produceFirst retries a request until it succeeds: Kafka creates a topic before its partitions have a leader.
func produceFirst(c io.ReadWriter, frame []byte) (err error) {
	for range 100 {
		if _, err := c.Write(frame); err != nil {
			return err
		}
		if err = readAck(c); err == nil {
			return nil
		}
		time.Sleep(20 * time.Millisecond) // an external process offers no event to wait for
	}
	return err
}

func readAck(c io.Reader) error {
	var resp wire.ProduceResponse
	if err := receive(c, 9, &resp); err != nil {
		return err
	}
	if p := resp.Topics[0].Partitions[0]; p.ErrorCode != wire.CodeNone {
		return fmt.Errorf("produce: %v", p.ErrorCode)
	}
	return nil
}

func receive(c io.Reader, version int16, m wire.Message) error {
	frame, err := wire.ReadFrame(c, 1<<20, nil)
	if err != nil {
		return err
	}
	_, body, err := wire.DecodeResponseHeader(frame, m.Key(), version)
	if err != nil {
		return err
	}
	return wire.Decode(m, version, body)
}

func create(c io.ReadWriter, topic string, config map[string]string) error {
	t := wire.CreateTopicsRequestTopic{Name: topic, NumPartitions: 1, ReplicationFactor: 1}
	for k, v := range config {
		t.Configs = append(t.Configs, wire.CreateTopicsRequestConfig{Name: k, Value: &v})
	}
	req := wire.CreateTopicsRequest{TimeoutMs: 30_000, Topics: []wire.CreateTopicsRequestTopic{t}}
	if _, err := c.Write(wire.AppendRequestFrame(nil,
		wire.RequestHeader{Key: wire.KeyCreateTopics, Version: 5, HasClientID: true}, &req)); err != nil {
		return err
	}
	var resp wire.CreateTopicsResponse
	if err := receive(c, 5, &resp); err != nil {
		return err
	}
	if e := resp.Topics[0].ErrorCode; e != wire.CodeNone {
		return fmt.Errorf("create %s: %v", topic, e)
	}
	return nil
}

// broker is a process that listens at addr.
type broker struct {
	cmd  *exec.Cmd
	addr string
}

func startStreamBus(bin, dir string) (*broker, error) {
	addr, err := freeAddr()
	if err != nil {
		return nil, err
	}
	return spawn(addr, filepath.Join(bin, "streambus"), "broker", "--data-dir", dir, "--set",
		"listeners=PLAINTEXT://"+addr, "--set", "http.listeners=",
		"--set", "log.flush.interval.messages=9223372036854775807")
}

func startKafka(bin, dir string) (*broker, error) {
	addr, err := freeAddr()
	if err != nil {
		return nil, err
	}
	controller, err := freeAddr()
	if err != nil {
		return nil, err
	}
	config := dir + ".properties"
	text := fmt.Sprintf("process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@%[2]s\nlisteners=PLAINTEXT://%[1]s,CONTROLLER://%[2]s\n"+
		"advertised.listeners=PLAINTEXT://%[1]s\nlistener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT\n"+
		"controller.listener.names=CONTROLLER\nlog.dirs=%[3]s\noffsets.topic.replication.factor=1\n", addr, controller, dir)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return nil, err
	}
	jars := cmp.Or(os.Getenv("KAFKA_JARS"), filepath.Join(bin, "peers-kafka"))
	java := []string{"-cp", filepath.Join(jars, "*"), "-Xmx1G", "-Xms1G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
		"-XX:InitiatingHeapOccupancyPercent=35", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"}
	format := append(slices.Clone(java), "kafka.tools.StorageTool", "format", "-t", "U3RyZWFtQnVzUGVlcnMtMQ", "-c", config)
	if out, err := exec.Command("java", format...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("format Kafka's log directory: %w: %s", err, out)
	}
	return spawn(addr, "java", append(java, "kafka.Kafka", config)...)
}

func freeAddr() (string, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	return ln.Addr().String(), ln.Close()
}

// spawn starts a broker and waits until it can create a topic.
func spawn(addr, program string, args ...string) (*broker, error) {
	var stderr strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Stderr = &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	b := &broker{cmd, addr}
	var last error
	for range 1200 {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			err = errors.Join(create(c, "first", nil), c.Close())
		}
		if last = err; err == nil {
			return b, nil
		}
		time.Sleep(100 * time.Millisecond) // an external process offers no event to wait for
	}
	b.stop()
	return nil, fmt.Errorf("%s is not ready: %w: %s", program, last, stderr.String())
}

func (b *broker) stop() {
	_ = b.cmd.Process.Kill()
	_ = b.cmd.Wait() // it was killed
}

// cpu returns the process's CPU time (clock_getcpuclockid(3)).
func (b *broker) cpu() (time.Duration, error) {
	const scheduled = 2 // CPUCLOCK_SCHED
	var t unix.Timespec
	err := unix.ClockGettime(^int32(b.cmd.Process.Pid)<<3|scheduled, &t)
	return time.Duration(t.Nano()), err
}
