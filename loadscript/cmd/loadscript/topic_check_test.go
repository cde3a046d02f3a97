package main

import (
	"fmt"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/tools/testenv"
)

func TestATopicOfLibrdkafkaIsLoadedWithItsKeys(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const partitions, keys = 6, 20
	c, d := stagingCluster(t, partitions), replayDir{t, t.TempDir()}
	client := c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	var names, captured []string
	for i := range keys {
		key := fmt.Sprint("customer-", i)
		r := &kgo.Record{Topic: "t", Key: []byte(key), Value: []byte("{}"), Partition: int32(crc32.ChecksumIEEE([]byte(key)) % partitions)}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
		names, captured = append(names, key), append(captured, kcatLine(0, key, r.Value))
	}
	d.write("keys", strings.Join(names, "\n"))
	d.write("c", strings.Join(captured, ""))
	config := " --command-config " + d.write("client.properties", "partitioner=consistent_random")
	const flow, load = `produce("t", key = gen.file("keys"), value = {"n": 1}`, `), executor = records(40)`

	c.expect(d.run(flow+load), plan.ExitConfig, `partitioner\s+=\s+"consistent_random"`)
	c.expect(d.run(flow+`, partitioner = "fnv1a"`+load)+config, plan.ExitConfig, "partitioner is not applied")
	c.expect(d.run(flow+`, partitioner = "consistent_random"`+load), plan.ExitPass, "")
	c.expect(d.run(flow+load)+config, plan.ExitPass, "")
	c.expect(d.run(`replay("c", to = "t", speed = "max", partitioner = "consistent")`), plan.ExitPass, "")
	c.expect(d.run(`replay("c", to = "t", speed = "max", partitioner = "key")`)+config, plan.ExitPass, "")

	var stored int64
	for p := range int32(partitions) {
		stored += c.PartitionInfo("t", p).HighWatermark
	}
	if stored < 7*keys {
		t.Errorf("the topic has %d records", stored)
	}
	for reader := c.client(kgo.ConsumeTopics("t")); stored > 0; {
		for _, r := range reader.PollFetches(t.Context()).Records() {
			stored--
			if uint32(r.Partition) != crc32.ChecksumIEEE(r.Key)%partitions {
				t.Fatalf("key %q is in partition %d", r.Key, r.Partition)
			}
		}
	}
}

func TestConditionsNameFieldsOfTheRegisteredSchema(t *testing.T) {
	t.Parallel()
	// The record has a schema ID, the index of the message, and id = "a".
	c, d := newTopicCluster(t, kgo.SliceRecord([]byte("\x00\x00\x00\x00\x01\x00\x0a\x01a"))), replayDir{t, t.TempDir()}
	registry := listRegistry(t, registered{Subject: "t-value", Type: "PROTOBUF",
		Schema: `syntax = "proto3"; message I { string id = 1; optional string error_code = 2; }`})
	expecting := func(condition string) string {
		return d.run(fmt.Sprintf(`consume("t", expect = %q), duration = "100ms"`, condition)) + registry
	}
	c.expect(expecting("value.errorCode missing"), plan.ExitConfig, `did\s+you\s+mean\s+value.error_code`)
	c.expect(expecting("value.errorCode missing")+" --skip-topic-check", plan.ExitPass, "")
	c.expect(expecting("value.error_code missing"), plan.ExitPass, "")
	c.expect(expecting("value.id exists"), plan.ExitPass, `without\s+presence`)
}
