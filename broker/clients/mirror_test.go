//go:build clients

package clients

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	sbadmin "github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/config"
)

// mirroredTopics are the source cluster's topics. If the target rejected one of a topic's settings, the topic would
// lose all of them.
var mirroredTopics = map[string]map[string]string{
	"ledger": {"retention.ms": "-1", "compression.type": "zstd", "compression.zstd.level": "9"},
	"table": {"cleanup.policy": "compact", "file.delete.delay.ms": "1000", "index.interval.bytes": "0",
		"segment.bytes": "1048576", "max.message.bytes": "2147483647"},
	"kept": {"cleanup.policy": "", "retention.bytes": "-2", "compression.gzip.level": "9", "local.retention.ms": "1000"},
}

// unmirroredSettings are the settings that MirrorMaker 2 excludes by default, and those that the guide adds.
var unmirroredSettings = []string{
	"follower.replication.throttled.replicas", "leader.replication.throttled.replicas", "message.timestamp.type",
	"min.insync.replicas", "unclean.leader.election.enable",
	"remote.storage.enable",
}

// TestMirrorMaker migrates from Apache Kafka as the guide describes. MirrorMaker 2 must sync the topic settings,
// including the source's defaults, except those that would turn off flushing or tiered storage; 30-day-old records must
// survive where retention allows; and a consumer group must resume at its translated offset.
func TestMirrorMaker(t *testing.T) {
	requireJars(t, "mirror")
	ctx, cancel := context.WithTimeout(t.Context(), 2*rowLimit)
	defer cancel()
	t.Setenv("STREAMBUS_LOG_RETENTION_CHECK_INTERVAL_MS", "500")
	from, to := startPeer(t, "kafka"), startPeer(t, "streambus")
	source, target := admin(t, from), admin(t, to)
	for name, settings := range mirroredTopics {
		given := map[string]*string{}
		for key, value := range settings {
			given[key] = &value
		}
		if _, err := source.CreateTopic(ctx, 1, 1, given, name); err != nil {
			t.Fatal(err)
		}
	}
	fill(ctx, t, from, "ledger", 1000)

	if err := source.CommitAllOffsets(ctx, "billing", offsetsOf("ledger", 400)); err != nil {
		t.Fatal(err)
	}
	wait, log := startMirrorMaker(ctx, t, "## Migrate with MirrorMaker", from, to)
	wait("not all records were mirrored", func() bool { return offset(target.ListEndOffsets(ctx, "ledger")) == 1000 })
	if _, err := target.CreateTopic(ctx, 1, 1, nil, "weekly"); err != nil {
		t.Fatal(err)
	}
	fill(ctx, t, to, "weekly", 10)
	wait("retention deletes nothing", func() bool { return offset(target.ListStartOffsets(ctx, "weekly")) == 10 })
	if at := offset(target.ListStartOffsets(ctx, "ledger")); at != 0 {
		t.Errorf("the ledger begins at %d: records are gone that retention.ms=-1 keeps", at)
	}
	for name := range mirroredTopics {
		if diff := cmp.Diff(settingsOf(ctx, t, source, name), settingsOf(ctx, t, target, name)); diff != "" {
			t.Errorf("settings of %s (-Kafka +StreamBus):\n%s", name, diff)
		}
		for _, s := range describeSettings(ctx, t, target, name) {
			if slices.Contains(unmirroredSettings, s.Key) && s.Source == kmsg.ConfigSourceDynamicTopicConfig {
				t.Errorf("topic %s overrides %s with Kafka's %s", name, s.Key, s.MaybeValue())
			}
		}
	}
	// MirrorMaker keeps few old offset syncs, so a translated offset may be behind but must not be ahead.
	wait("the group has no committed offset on the target", func() bool {
		at, err := target.FetchOffsets(ctx, "billing")
		committed, there := at.Lookup("ledger", 0)
		if there && committed.At > 400 {
			t.Fatalf("the group resumes at %d but has consumed only 400 records", committed.At)
		}
		return err == nil && there && committed.At > 0
	})
	if log := log(); strings.Contains(log, "InvalidConfigurationException") {
		t.Errorf("a setting was rejected:\n%s", log)
	}
}

// TestMirrorMakerBack returns to Apache Kafka as the guide describes, with what `streambus mirror back` cannot take: a
// compacted topic with transactions. Another topic has the overrides that an earlier release's cutover left.
func TestMirrorMakerBack(t *testing.T) {
	requireJars(t, "mirror")
	ctx, cancel := context.WithTimeout(t.Context(), 2*rowLimit)
	defer cancel()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	kafka, streambus := startPeer(t, "kafka"), startPeer(t, "streambus")
	original, current := admin(t, kafka), admin(t, streambus)
	must(original.CreateTopic(ctx, 1, 1, map[string]*string{"cleanup.policy": new("compact")}, "table"))
	from, err := sbadmin.Connect(sbadmin.Options{Brokers: []string{kafka.addr}, Timeout: time.Minute})
	must(nil, err)
	defer from.Close()
	to, err := sbadmin.Connect(sbadmin.Options{Brokers: []string{streambus.addr}, Timeout: time.Minute})
	must(nil, err)
	defer to.Close()
	must(to.Cutover(ctx, from, sbadmin.MirrorOptions{}))
	must(original.DeleteTopic(ctx, "table"))
	must(current.CreateTopic(ctx, 1, 1, map[string]*string{
		"mirror.enable": new("false"), "compressed.records.check": new("false"), "retention.ms": new("-1")}, "ledger"))
	fill(ctx, t, streambus, "ledger", 10)

	producer, err := kgo.NewClient(kgo.SeedBrokers(streambus.addr), kgo.TransactionalID("app"))
	must(nil, err)
	defer producer.Close()
	for _, key := range []string{"first", "aborted", "last"} {
		must(nil, producer.BeginTransaction())
		must(producer.ProduceSync(ctx, &kgo.Record{Topic: "table", Key: []byte(key), Value: []byte("v")}).First())
		must(nil, producer.EndTransaction(ctx, key != "aborted"))
	}

	wait, log := startMirrorMaker(ctx, t, "### Return with MirrorMaker", kafka, streambus)
	wait("not all records were mirrored", func() bool {
		return offset(original.ListEndOffsets(ctx, "table")) >= 2 && offset(original.ListEndOffsets(ctx, "ledger")) == 10
	})
	if got := readAll(ctx, t, kafka, false, "table")["table-0"]; len(got) != 2 || got[0].Key != "first" || got[1].Key != "last" {
		t.Errorf("Kafka has %v", got)
	}
	table, ledger := settingsOf(ctx, t, original, "table"), settingsOf(ctx, t, original, "ledger")
	if table["cleanup.policy"] != "compact" || ledger["retention.ms"] != "-1" {
		t.Errorf("Kafka has the settings %v and %v", table, ledger)
	}
	if log := log(); strings.Contains(log, "InvalidConfigurationException") {
		t.Errorf("a setting was rejected:\n%s", log)
	}
}

// startMirrorMaker runs the configuration that follows a heading of the guide. wait fails the test if MirrorMaker exits.
func startMirrorMaker(ctx context.Context, t *testing.T, heading string, kafka, streambus *peer) (
	wait func(what string, done func() bool), log func() string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "mm2.properties")
	text := strings.NewReplacer("kafka1:9092", kafka.addr, "streambus1:9092", streambus.addr).Replace(codeBlock(t,
		"../../docs/migrate-from-kafka.md", heading, "properties"))
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	mirror := spawn(t, exec.Command("java", jvm(requireJars(t, "mirror"), "org.apache.kafka.connect.mirror.MirrorMaker", path)...))
	return func(what string, done func() bool) {
		t.Helper()
		for !done() {
			if !mirror.Running() || ctx.Err() != nil {
				t.Fatalf("%s; MirrorMaker is running: %v", what, mirror.Running())
			}
			time.Sleep(200 * time.Millisecond)
		}
	}, mirror.Log.String
}

// codeBlock returns the first code block of a language after a heading of a guide.
func codeBlock(t *testing.T, guide, heading, language string) string {
	t.Helper()
	text, err := os.ReadFile(guide)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), heading)
	_, after, found := strings.Cut(section, "```"+language+"\n")
	block, _, ends := strings.Cut(after, "```")
	if !found || !ends {
		t.Fatalf("%s has no block of %s", guide, language)
	}
	return block
}

func offsetsOf(topic string, at int64) kadm.Offsets {
	var all kadm.Offsets
	all.AddOffset(topic, 0, at, -1)
	return all
}

func admin(t *testing.T, p *peer) *kadm.Client {
	t.Helper()
	c, err := kadm.NewOptClient(kgo.SeedBrokers(p.addr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// fill produces records with timestamps 30 days in the past.
func fill(ctx context.Context, t *testing.T, p *peer, topic string, n int) {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(p.addr), kgo.DefaultProduceTopic(topic))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Value: fmt.Append(nil, i), Timestamp: time.Now().AddDate(0, 0, -30)}
	}
	if err := c.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// offset returns the offset of the only listed partition, or -1 if there is none yet.
func offset(listed kadm.ListedOffsets, err error) (at int64) {
	at = -1
	listed.Each(func(o kadm.ListedOffset) {
		if err == nil && o.Err == nil {
			at = o.Offset
		}
	})
	return at
}

// settingsOf returns a topic's effective settings, except unmirroredSettings and those that only StreamBus has.
func settingsOf(ctx context.Context, t *testing.T, c *kadm.Client, topic string) map[string]string {
	t.Helper()
	out := map[string]string{}
	for _, s := range describeSettings(ctx, t, c, topic) {
		out[s.Key] = s.MaybeValue()
	}
	for _, key := range unmirroredSettings {
		delete(out, key)
	}
	for _, d := range config.TopicDefs {
		if d.Own {
			delete(out, d.Name)
		}
	}
	return out
}

// describeSettings returns all settings of a topic, with their sources.
func describeSettings(ctx context.Context, t *testing.T, c *kadm.Client, topic string) []kadm.Config {
	t.Helper()
	all, err := c.DescribeTopicConfigs(ctx, topic)
	if err != nil || all[0].Err != nil {
		t.Fatal(err, all)
	}
	return all[0].Configs
}
