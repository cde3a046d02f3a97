package runner

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/tools/testenv"
)

// broker starts the streambus binary from `make build` with default settings.
func broker(b *testing.B) *cluster.Cluster {
	b.Helper()
	c, err := cluster.Start(b.Context(), cluster.Options{Binary: testenv.Program(b, "streambus"), Log: filepath.Join(b.TempDir(), "broker.log")})
	if err != nil {
		b.Skipf("no broker to measure: %v (make build)", err)
	}
	b.Cleanup(func() { c.Stop() })
	return c
}

// runScenario runs a minimal scenario with the given values.
func runScenario(b *testing.B, c *cluster.Cluster, value plan.Value, change func(*plan.Scenario)) report.Scenario {
	b.Helper()
	p := load(change, func(sc *plan.Scenario) {
		f := &sc.Produce[0]
		f.Topic.Partitions, f.Value, f.BatchBytes = 6, value, 1<<20
		sc.Verify, sc.Drain = nil, time.Minute
	})
	pids := func() map[int32]int { return map[int32]int{1: c.Nodes()[0].PID} }
	res := Run(b.Context(), p, Options{Brokers: c.Addrs(), BrokerPIDs: pids, LagFloor: time.Hour, CPUFraction: 100, Note: b.Logf})
	if res.Verdict.ExitCode != int(plan.ExitPass) {
		b.Fatalf("exit code %d: %s", res.Verdict.ExitCode, strings.Join(res.Verdict.Reasons, "; "))
	}
	return res.Scenarios[0]
}

// BenchmarkPace measures how well the generator keeps its schedule with the broker on the same cores. The goal is to
// send 99 % of the records within 1 ms of their intended time, at up to 200,000 a second on two cores. Two producers
// send 100-byte records with a linger of 5 ms, as is usual at such rates. An iteration lasts five seconds. On a busy
// machine, `chrt -r 1` removes the scheduler's share of the tail.
//
//	delay-p50-us, delay-p99-us, delay-p99.9-us   from a record's intended time until the client receives it
//	generator-us/op                              CPU time of this process per record
func BenchmarkPace(b *testing.B) {
	testenv.Heavy(b)
	for _, rate := range []float64{1e3, 10e3, 50e3, 100e3, 200e3} {
		b.Run(fmt.Sprintf("rate=%.0fk/s", rate/1e3), func(b *testing.B) {
			c := broker(b)
			var delay report.Latency
			cpu, records := 0.0, int64(0)
			for b.Loop() {
				before := cpuOf(b, os.Getpid())
				sc := runScenario(b, c, plan.Value{Kind: "bytes", Size: 100}, func(sc *plan.Scenario) {
					sc.Warmup, sc.Produce[0].Linger = time.Second, 5*time.Millisecond
					sc.Stages = []plan.Stage{{Kind: "hold", Name: "pace", Duration: 6 * time.Second, From: rate, To: rate}}
				})
				cpu += cpuOf(b, os.Getpid()) - before
				records += sc.Totals.Handed
				for _, m := range sc.Metrics {
					if m.Name == "produce.delay" {
						delay = m.Whole
					}
				}
			}
			b.ReportMetric(float64(delay.P50Ns)/1e3, "delay-p50-us")
			b.ReportMetric(float64(delay.P99Ns)/1e3, "delay-p99-us")
			b.ReportMetric(float64(delay.P999Ns)/1e3, "delay-p99.9-us")
			b.ReportMetric(cpu/float64(records)*1e6, "generator-us/op")
		})
	}
}

// cpuOf returns the CPU seconds that a process has used.
func cpuOf(b *testing.B, pid int) float64 {
	b.Helper()
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		b.Fatal(err)
	}
	fields := strings.Fields(string(raw[strings.LastIndexByte(string(raw), ')')+1:]))
	user, err1 := strconv.ParseFloat(fields[11], 64)
	system, err2 := strconv.ParseFloat(fields[12], 64)
	if err1 != nil || err2 != nil {
		b.Fatalf("%s: %v %v", raw, err1, err2)
	}
	return (user + system) / 100 // USER_HZ
}

// BenchmarkFullSpeed drives one broker at full speed, alternating between loadscript and Apache Kafka's
// kafka-producer-perf-test with the same records, batches and acks. It needs Kafka's jars in bin/clients/kafka-4
// (broker/clients/install.sh) or in KAFKA_JARS; without them it measures only loadscript. An iteration is one run of
// each.
//
//	records/s, perf-records/s    acknowledged throughput of loadscript and of kafka-producer-perf-test
//	us/op, perf-us/op            the generator's CPU time per record, including JVM startup
//	x-perf, x-perf-cpu           ratio of loadscript to kafka-producer-perf-test
func BenchmarkFullSpeed(b *testing.B) {
	testenv.Heavy(b)
	jars := os.Getenv("KAFKA_JARS")
	if jars == "" {
		jars = filepath.Join("..", "..", "..", "bin", "clients", "kafka-4")
	}
	nested, payloads := nestedJSON(b)
	for _, one := range []struct {
		name    string
		value   plan.Value
		payload [2]string // the flag that gives kafka-producer-perf-test such values
	}{
		{"bytes=100", plan.Value{Kind: "bytes", Size: 100}, [2]string{"--record-size", "100"}},
		{"bytes=1024", plan.Value{Kind: "bytes", Size: 1024}, [2]string{"--record-size", "1024"}},
		{"json=nested", nested, [2]string{"--payload-file", payloads}},
	} {
		records := int64(1_500_000_000 / (one.value.Size + 400)) // 3 million of 100 bytes, 1 million of 1 KiB
		b.Run(one.name, func(b *testing.B) {
			c := broker(b)
			var own, perf, ownCPU, perfCPU float64
			n := 0
			for b.Loop() {
				before := cpuOf(b, os.Getpid())
				sc := runScenario(b, c, one.value, func(sc *plan.Scenario) {
					sc.Produce[0].Producers, sc.Produce[0].BatchBytes = 1, 64<<10
					sc.Stages, sc.Executor = nil, &plan.Executor{Kind: "records", Records: records}
				})
				ownCPU += (cpuOf(b, os.Getpid()) - before) / float64(sc.Totals.Acked)
				own += float64(sc.Totals.Acked) / time.Duration(sc.Stages[0].EndNs).Seconds()
				n++
				if _, err := os.Stat(jars); err != nil {
					continue
				}
				rate, cpu := perfTest(b, jars, c.Addrs()[0], records, one.payload)
				perf, perfCPU = perf+rate, perfCPU+cpu/float64(records)
			}
			b.ReportMetric(own/float64(n), "records/s")
			b.ReportMetric(ownCPU/float64(n)*1e6, "us/op")
			if perf > 0 {
				b.ReportMetric(perf/float64(n), "perf-records/s")
				b.ReportMetric(perfCPU/float64(n)*1e6, "perf-us/op")
				b.ReportMetric(own/perf, "x-perf")
				b.ReportMetric(ownCPU/perfCPU, "x-perf-cpu")
			}
		})
	}
}

// nestedJSON returns a generator of orders of about 350 bytes, and a file with 1,000 of them. loadscript generates each
// record under load, whereas kafka-producer-perf-test can only repeat those of the file.
func nestedJSON(b *testing.B) (value plan.Value, file string) {
	b.Helper()
	s, err := script.Load(b.Context(), script.Options{Path: "orders.star", Source: []byte(`
item = {"sku": gen.template("sku-{{n}}", {"n": gen.int(1, 99999)}), "count": gen.int(1, 9), "price": gen.float(0.99, 499.99)}
scenario("orders", produce("orders", value = gen.json({
    "id": gen.uuid(),
    "number": gen.template("order-{{seq}}"),
    "at": gen.now("unix_ms"),
    "customer": {"id": gen.int(1, 100000), "address": {"country": gen.pick({"de": 70, "fr": 20, "jp": 10}), "street": gen.text("24B")}},
    "items": [item, item, item],
})), rate = 1, duration = "5s")`)})
	if err != nil {
		b.Fatal(err)
	}
	value, file = s.Plan.Scenarios[0].Produce[0].Value, filepath.Join(b.TempDir(), "orders.ndjson")
	values, err := gen.NewValues(value, gen.SampleSeed, 0, 1)
	if err != nil {
		b.Fatal(err)
	}
	var lines []byte
	for range 1000 {
		lines = append(values.Append(lines, gen.SampleTime), '\n')
	}
	if err := os.WriteFile(file, lines, 0o600); err != nil {
		b.Fatal(err)
	}
	return value, file
}

// perfTest runs kafka-producer-perf-test and returns its reported records per second and its CPU seconds.
func perfTest(b *testing.B, jars, addr string, records int64, payload [2]string) (rate, cpu float64) {
	b.Helper()
	topic := fmt.Sprintf("perf-%d", time.Now().UnixNano())
	ctx, cancel := context.WithTimeout(b.Context(), 5*time.Minute)
	defer cancel()
	run := func(args ...string) (string, *exec.Cmd) {
		cmd := exec.CommandContext(ctx, "java", append([]string{"-Xmx512m", "-cp", filepath.Join(jars, "*")}, args...)...)
		out, err := cmd.CombinedOutput()
		if err != nil {
			b.Fatalf("%v: %v\n%s", args, err, out)
		}
		return string(out), cmd
	}
	run("org.apache.kafka.tools.TopicCommand", "--bootstrap-server", addr, "--create", "--topic", topic, "--partitions", "6")
	out, cmd := run("org.apache.kafka.tools.ProducerPerformance", "--topic", topic, "--num-records", fmt.Sprint(records),
		payload[0], payload[1],
		"--throughput", "-1", "--producer-props", "bootstrap.servers="+addr, "acks=all", "batch.size=65536",
		"linger.ms=0", "compression.type=none")
	lines := bufio.NewScanner(strings.NewReader(out))
	for lines.Scan() { // the last such line is the total: "3000000 records sent, 412000.5 records/sec (39.29 MB/sec), …"
		if _, after, ok := strings.Cut(lines.Text(), " records sent, "); ok {
			if v, err := strconv.ParseFloat(strings.Fields(after)[0], 64); err == nil {
				rate = v
			}
		}
	}
	if rate == 0 {
		b.Fatalf("no rate in:\n%s", out)
	}
	return rate, (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
}
