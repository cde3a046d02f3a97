//go:build clients && e2e

package main

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// librdkafka finds the events of lifecycle.star in order on both kinds of broker, although a leader is killed.
func TestLifecycleThroughAFailover(t *testing.T) {
	const jars, python = "../../../bin/clients/kafka-4", "../../../bin/clients/python/bin/python3"
	if _, err := os.Stat(jars); err != nil {
		t.Skipf("%v: `make test-clients` fetches it", err)
	}
	for _, o := range []cluster.Options{
		{Kind: cluster.StreamBus, Binary: testenv.Program(t, "streambus")}, {Kind: cluster.Kafka, KafkaHome: jars},
	} {
		t.Run(o.Kind, func(t *testing.T) {
			o.Nodes, o.Dir, o.Log = 3, testenv.MemDir(t), filepath.Join(t.TempDir(), "broker.log")
			c, err := cluster.Start(t.Context(), o)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Stop()
			brokers := strings.Join(c.Addrs(), ",")
			entities := runLifecycleAndKill(t, c)

			out, err := exec.CommandContext(t.Context(), python, "testdata/applications/paths.py", brokers).Output()
			var paths map[string]int64
			if err != nil || json.Unmarshal(out, &paths) != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			t.Logf("entities %+v, paths %v", entities, paths)
			finished, open := paths["created paid shipped"]+paths["created cancelled"], paths["created"]+paths["created paid"]
			if len(paths) > 4 || finished == 0 || entities != (report.Entities{Started: finished + open, Unfinished: open}) {
				t.Error("the topic does not hold the entities in order")
			}
		})
	}
}

// runLifecycleAndKill runs lifecycle.star, and kills the leader of partition 0 once that has records.
func runLifecycleAndKill(t *testing.T, c *cluster.Cluster) report.Entities {
	const topic = "loadscript-lifecycle"
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	// The run keeps a topic that it did not create.
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(t.Context(), 6, 3, map[string]*string{"min.insync.replicas": new("2")}, topic); err != nil {
		t.Fatal(err)
	}
	var stdout, stderr bytes.Buffer
	done := make(chan plan.ExitCode, 1)
	go func() {
		done <- execute(t.Context(), []string{"run", "lifecycle.star", "--brokers", strings.Join(c.Addrs(), ","), "--duration", "25s",
			"--rate", "200", "--quiet", "--format", "json", "--out", t.TempDir()}, &stdout, &stderr)
	}()
	for written := int64(0); written < 200; time.Sleep(100 * time.Millisecond) {
		if len(done) > 0 {
			t.Fatalf("the run ended before the kill: %s", &stderr)
		}
		ends, _ := admin.ListEndOffsets(t.Context(), topic) // An error leaves the offset at 0.
		written = ends[topic][0].Offset
	}
	metadata, err := admin.Metadata(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	for _, node := range c.Nodes() {
		if node.ID == metadata.Topics[topic].Partitions[0].Leader {
			err = c.Kill(node.Addr)
			t.Logf("killed broker %d: %v", node.ID, err)
		}
	}
	code := <-done
	var res report.Results
	if err != nil || json.Unmarshal(stdout.Bytes(), &res) != nil || len(res.Scenarios) != 1 {
		t.Fatalf("exit code %d: %v\n%s", code, err, &stderr)
	}
	// A busy machine can delay the generator, which says nothing about the order.
	for _, reason := range res.Verdict.Reasons {
		if !strings.Contains(reason, "invalid: generator") {
			t.Error(reason)
		}
	}
	return res.Scenarios[0].Totals.Entities
}
