//go:build e2e && clients

package groups

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Kafka's Java clients copy records in transactions, with both group protocols, while each broker in turn is killed.
// Every record is copied once, and no client sees an error.
func TestJavaSurvivesCoordinatorFailover(t *testing.T) {
	t.Parallel()
	jars := filepath.Join(testenv.Root(), "bin", "clients", "kafka-4")
	if _, err := os.Stat(jars); err != nil {
		t.Fatal("Kafka's clients are not installed: run broker/clients/install.sh")
	}
	classes := t.TempDir()
	path := filepath.Join(jars, "*") + ":" + classes
	if out, err := exec.Command("javac", "-nowarn", "-d", classes, "-cp", path,
		filepath.Join("clients", "java", "Exactly.java")).CombinedOutput(); err != nil {
		t.Fatalf("javac: %v\n%s", err, out)
	}
	c := harness.SpawnCluster(t)
	ctx := harness.Within(t, harness.Forever)
	producer := c.Client(kgo.DefaultProduceTopic("in"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	adm := kadm.NewClient(producer)
	protocols := []string{"classic", "consumer"}
	if _, err := adm.CreateTopics(ctx, 3, 3, nil, append(protocols, "in")...); err != nil {
		t.Fatal(err)
	}
	output := map[string]*launch.Log{}
	for _, protocol := range protocols {
		output[protocol] = &launch.Log{}
		java := exec.CommandContext(ctx, "java", "-cp", path, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m",
			"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "Exactly", strings.Join(c.Seeds(), ","), "in", protocol, protocol)
		java.Stdout, java.Stderr = output[protocol], output[protocol]
		if err := java.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = java.Process.Kill(); _ = java.Wait() })
	}
	const each = 100
	for round := range 4 {
		if round > 0 {
			for _, topic := range append(protocols, "in", "__consumer_offsets", "__transaction_state") {
				c.AwaitFullISR(adm, topic)
			}
			c.Procs[round-1].Kill()
		}
		for i := range each {
			if err := producer.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(round*each+i))).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		for _, protocol := range protocols {
			began := time.Now()
			for !strings.Contains(output[protocol].String(), fmt.Sprintf("copied %d\n", (round+1)*each)) {
				time.Sleep(20 * time.Millisecond)
				if ctx.Err() != nil {
					t.Fatalf("%s has not copied all:\n%s", protocol, output[protocol])
				}
			}
			t.Logf("round %d: %s resumes after %v", round, protocol, time.Since(began).Round(time.Millisecond))
		}
		if round > 0 {
			c.Start(round - 1)
			c.Procs[round-1].WaitReady()
		}
	}
	for _, protocol := range protocols {
		seen := map[string]int{}
		consumer := c.Client(kgo.ConsumeTopics(protocol), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		for n := 0; n < 4*each && ctx.Err() == nil; {
			consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { seen[string(r.Value)]++; n++ })
		}
		for i := range 4 * each {
			if n := seen[fmt.Sprint(i)]; n != 1 {
				t.Errorf("%s: record %d came %d times", protocol, i, n)
			}
		}
		if text := output[protocol].String(); strings.Contains(text, "aborted") || strings.Contains(text, "Exception") {
			t.Errorf("%s saw errors:\n%s", protocol, text)
		}
	}
}
