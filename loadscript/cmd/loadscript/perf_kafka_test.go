//go:build clients && e2e

package main

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/internal/stats"
	"github.com/streambus/streambus/loadscript/internal/cluster"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/tools/testenv"
)

// perfLoad is one command line of the grid. A size of 0 stands for JSON from a file.
type perfLoad struct {
	rate, size, linger int
	codec              string
}

var perfOnly = flag.String("perf.only", "", "run only the loads whose description has this text, such as codec:zstd")

// perfGrid has every pair of a rate, a size and a codec, with the lingers in turn.
func perfGrid() (grid []perfLoad) {
	for i, rate := range []int{500, 2000, 20_000, -1} {
		for j, codec := range plan.CompressionChoices {
			l := perfLoad{rate, []int{10, 100, 1000, 0}[(i+j)%4], []int{0, 5, 50}[(2*i+j)%3], codec}
			if rate < 0 {
				// A shorter linger would compare the speed of the tools, and not their batching.
				l.linger = 50
			}
			if strings.Contains(fmt.Sprintf("%+v", l), *perfOnly) {
				grid = append(grid, l)
			}
		}
	}
	return grid
}

// perfRuns has three rounds of the loads without a linger, whose medians count. Their batches hold whatever has piled up
// during a pause, so one pause of the machine or of the JVM changes a round's result.
func perfRuns() []perfLoad {
	repeated := slices.DeleteFunc(perfGrid(), func(l perfLoad) bool { return l.linger > 0 })
	return slices.Concat(perfGrid(), repeated, repeated)
}

func (l perfLoad) records() int {
	if l.rate < 0 {
		return 20_000_000 / max(l.size, 100)
	}
	return 2 * l.rate
}

// partitions is 1 for a load that fills well-compressed batches. With more, two runs of Kafka's own tool can differ by a
// factor above 2, because its estimate of the compression ratio does not settle. It is also 1 without a rate: a change of
// partition leaves a partial batch, and the speed of the tool decides whether it returns in time to fill that.
func (l perfLoad) partitions() int32 {
	if l.rate < 0 || (l.rate > 2000 && (l.codec == "gzip" || l.codec == "zstd")) {
		return 1
	}
	return 24
}

// Both tools get the same command lines, and must store about the same batches. Batching depends on timing, so the test is
// not parallel, and needs two idle cores.
func TestPerfTestBatchesLikeKafka(t *testing.T) {
	testenv.RealTime(t)
	if len(perfGrid()) == 0 {
		t.Fatal("-perf.only matches no load")
	}
	const jars = "../../../bin/clients/kafka-4"
	if _, err := os.Stat(jars); err != nil {
		t.Skipf("%v: `make test-clients` fetches it", err)
	}
	c, err := cluster.Start(t.Context(), cluster.Options{Kind: cluster.StreamBus, Binary: testenv.Program(t, "streambus"),
		Nodes: 1, Dir: testenv.MemDir(t), Log: filepath.Join(t.TempDir(), "broker.log")})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	payloads, topics := jsonPayloads(t), map[string]kadm.TopicID{}
	prepare := func(topic string, l perfLoad) []string {
		created, err := kadm.NewClient(client).CreateTopic(t.Context(), l.partitions(), 1, nil, topic)
		if err != nil {
			t.Fatal(err)
		}
		topics[topic] = created.ID
		// With its default buffer, the Java client would batch a whole short test before it has learned the compression ratio.
		args := strings.Fields(fmt.Sprintf("--topic %s --bootstrap-server %s --num-records %d --throughput %d "+
			"--command-property linger.ms=%d compression.type=%s buffer.memory=2000000",
			topic, c.Addrs()[0], l.records(), l.rate, l.linger, l.codec))
		if l.size == 0 {
			return append(args, "--payload-file", payloads)
		}
		return append(args, "--record-size", fmt.Sprint(l.size))
	}
	java := append(strings.Fields("-Xmx512m -Dorg.slf4j.simpleLogger.defaultLogLevel=warn "+child.QuickJVM), "-cp", jars+"/*",
		"testdata/applications/PerfTests.java", strings.Join(prepare("warm-up", perfLoad{5000, 100, 0, "none"}), "\n"))
	for i, l := range perfRuns() {
		java = append(java, strings.Join(prepare(fmt.Sprint("kafka-", i), l), "\n"))
	}
	if out, err := exec.CommandContext(t.Context(), "java", java...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	batchRatios, sizeRatios := map[perfLoad][]float64{}, map[perfLoad][]float64{}
	for i, l := range perfRuns() {
		var out bytes.Buffer
		code := execute(t.Context(), append([]string{"producer-perf-test"}, prepare(fmt.Sprint("own-", i), l)...), &out, &out)
		if code != plan.ExitPass && code != plan.ExitInvalid {
			t.Fatalf("%+v: exit code %d\n%s", l, code, &out)
		}
		want := steadyLog(t, client, topics[fmt.Sprint("kafka-", i)], l)
		got := steadyLog(t, client, topics[fmt.Sprint("own-", i)], l)
		batches, size := got.batches/want.batches, got.bytes/want.bytes
		t.Logf("%+v: %.2f times the batches and %.2f times the bytes of Kafka's tool, whose batches have %.1f records",
			l, batches, size, 1/want.batches)
		batchRatios[l], sizeRatios[l] = append(batchRatios[l], batches), append(sizeRatios[l], size)
	}
	for _, l := range perfGrid() {
		batches, size := stats.Median(batchRatios[l]), stats.Median(sizeRatios[l])
		if max(batches, 1/batches) > 1.5 || math.Abs(size-1) > 0.1 {
			t.Errorf("%+v: want the batches within a factor of 1.5, and the bytes within 10 %%", l)
		}
	}
}

func jsonPayloads(t *testing.T) (path string) {
	var lines []byte
	rng := testenv.Rand(t)
	for range 10_000 {
		lines = fmt.Appendf(lines, `{"order":"%016x","customer":%d,"status":"accepted","currency":"EUR","cents":%d}`+"\n",
			rng.Uint64(), rng.IntN(1e6), rng.IntN(1e4))
	}
	path = filepath.Join(t.TempDir(), "payloads")
	if err := os.WriteFile(path, lines, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// logCost is what a topic stores per record.
type logCost struct{ batches, bytes float64 }

// steadyLog measures the later half of a topic's records, because a producer begins with a backlog while it connects.
func steadyLog(t *testing.T, client *kgo.Client, topic kadm.TopicID, l perfLoad) logCost {
	batches, records := storedBatches(t, client, topic, l.partitions()), l.records()
	slices.SortFunc(batches, func(a, b kmsg.RecordBatch) int { return cmp.Compare(b.FirstTimestamp, a.FirstTimestamp) })
	var sum logCost
	all, measured := 0, 0.0
	for _, b := range batches {
		if all < records/2 {
			sum.batches, sum.bytes, measured = sum.batches+1, sum.bytes+float64(comparableSize(t, b)), measured+float64(b.NumRecords)
		}
		all += int(b.NumRecords)
	}
	if all != records {
		t.Fatalf("a topic has %d records, want %d", all, records)
	}
	return logCost{sum.batches / measured, sum.bytes / measured}
}

// comparableSize returns the size of a batch, less what compression has added to it. The Java client sends such a batch
// compressed. franz-go discards a compressor's result unless it is shorter, and has no option to keep it.
func comparableSize(t *testing.T, b kmsg.RecordBatch) int {
	const codecBits = 7
	plain, err := batchDecompressor.Decompress(b.Records, kgo.CompressionCodecType(b.Attributes&codecBits))
	if err != nil {
		t.Fatal(err)
	}
	return batchPrefix + int(b.Length) - max(len(b.Records)-len(plain), 0)
}

var batchDecompressor = kgo.DefaultDecompressor()

// batchPrefix is the size of a batch's offset and length, which the length does not include.
const batchPrefix = 12

func storedBatches(t *testing.T, client *kgo.Client, topic kadm.TopicID, partitions int32) (list []kmsg.RecordBatch) {
	for partition := range partitions {
		from := kmsg.NewFetchRequestTopicPartition()
		from.Partition, from.PartitionMaxBytes = partition, 8<<20
		for end := int64(1); from.FetchOffset < end; {
			request := kmsg.NewPtrFetchRequest()
			request.Topics = []kmsg.FetchRequestTopic{{TopicID: topic, Partitions: []kmsg.FetchRequestTopicPartition{from}}}
			response, err := request.RequestWith(t.Context(), client.SeedBrokers()[0])
			if err != nil || len(response.Topics) == 0 || response.Topics[0].Partitions[0].ErrorCode != 0 {
				t.Fatalf("fetch: %v, %+v", err, response)
			}
			p := response.Topics[0].Partitions[0]
			end = p.HighWatermark
			var b kmsg.RecordBatch
			for rest := p.RecordBatches; b.ReadFrom(rest) == nil; rest = rest[batchPrefix+b.Length:] {
				list, from.FetchOffset = append(list, b), b.FirstOffset+int64(b.NumRecords)
			}
		}
	}
	return list
}
