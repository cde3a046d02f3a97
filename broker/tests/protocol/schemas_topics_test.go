package protocol

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire/schema"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestSchemasValidation(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), harness.AnyWeb)
	c, cl := b.Registry(), b.Client(kgo.MaxVersions(harness.MaxProduceVersion(9)))
	const validate, strategy = "confluent.value.schema.validation=true", "confluent.value.subject.name.strategy="
	b.CreatePartitionedTopic("plain", 1)
	b.CreatePartitionedTopic("orders", 1, validate, "compressed.records.check=false")
	b.CreatePartitionedTopic("keyed", 1, "confluent.key.schema.validation=true", "compression.type=gzip")
	b.CreatePartitionedTopic("named", 1, validate, strategy+"RecordNameStrategy")
	b.CreatePartitionedTopic("both", 1, validate, strategy+"io.confluent.kafka.serializers.subject.TopicRecordNameStrategy")
	if err := b.AlterTopic("plain", strategy+"com.example.Custom"); !errors.Is(err, kerr.InvalidConfig) {
		t.Errorf("an unknown strategy: %v", err)
	}
	if got := produceValidated(t, cl, "orders", harness.Batch(-1, -1, -1,
		string(harness.FrameWithSchemaID(1)))); got.ErrorCode != kerr.InvalidRecord.Code {
		t.Errorf("with an unused registry: %+v", got)
	}
	parsed, _ := schema.ParseGUID(guidOf(t, c.Want("POST /subjects/orders-value/versions", harness.AvroBody("A"), 0)))
	guid := append([]byte{1}, parsed[:]...)
	c.Want("POST /subjects/B/versions", harness.AvroBody("B"), 0, `"id":2,`)
	c.Want("POST /subjects/both-A/versions", harness.AvroBody("A"), 0, `"id":1,`)
	c.Want("POST /subjects/p.Second/versions", harness.SchemaBody(`syntax = "proto3"; package p; message First {} message Second {}`,
		`"schemaType":"PROTOBUF"`), 0, `"id":3,`)
	c.Want("PUT /config/keyed-key", `{"alias":"B"}`, 0)
	c.Want("DELETE /subjects/both-A", "", 0)

	type record struct{ key, value, header []byte }
	for i, test := range []struct {
		topic   string
		records []record
		invalid string // the index and a part of the reason
	}{
		{"plain", []record{{value: []byte("text")}}, ""},
		{"orders", []record{{key: []byte("text"), value: harness.FrameWithSchemaID(1)}, {}, {value: guid}}, ""},
		{"orders", []record{{value: []byte("x"), header: guid},
			{value: harness.FrameWithSchemaID(2), header: harness.FrameWithSchemaID(1)}}, ""},
		{"orders", []record{{value: harness.FrameWithSchemaID(1)}, {value: []byte("text")}}, "1 no schema ID"},
		{"orders", []record{{value: []byte{}}}, "0 no schema ID"},
		{"orders", []record{{value: harness.FrameWithSchemaID(1)}, {}, {value: harness.FrameWithSchemaID(2)}},
			`2 not registered under the subject "orders-value"`},
		{"orders", []record{{value: harness.FrameWithSchemaID(1)},
			{value: harness.FrameWithSchemaID(1), header: harness.FrameWithSchemaID(2)}}, "1 schema ID 2"},
		{"keyed", []record{{key: harness.FrameWithSchemaID(2), value: []byte("text")}}, ""},
		{"keyed", []record{{key: guid}}, "0 the key has schema GUID"},
		{"named", []record{{value: harness.FrameWithSchemaID(2)}, {value: harness.FrameWithSchemaID(3, 2, 2)}}, ""},
		{"named", []record{{value: harness.FrameWithSchemaID(3, 2, 2)}, {value: harness.FrameWithSchemaID(3, 0)}}, `1 "p.First"`},
		{"named", []record{{value: harness.FrameWithSchemaID(3, 2, 8)}}, "0 no record name"},
		{"named", []record{{value: harness.FrameWithSchemaID(9)}}, "0 does not have"},
		{"both", []record{{value: harness.FrameWithSchemaID(1)}}, ""},
		{"both", []record{{value: harness.FrameWithSchemaID(2)}}, `0 "both-B"`},
	} {
		for _, compression := range []batch.Codec{batch.None, batch.Snappy, batch.LZ4, batch.Zstd, batch.Gzip} {
			var builder batch.Builder
			for _, r := range test.records {
				builder.Add(time.Now(), r.key, r.value, batch.Header{Key: []byte(schema.ValueHeader), Value: r.header})
			}
			plain := builder.Batch()
			packed, err := codec.Encode(make([]byte, batch.HeaderSize), compression, plain.Records())
			if err != nil {
				t.Fatal(err)
			}
			got := produceValidated(t, cl, test.topic, plain.Recoded(packed, compression))
			index, reason, _ := strings.Cut(test.invalid, " ")
			if test.invalid == "" && got.ErrorCode != 0 || test.invalid != "" && (got.ErrorCode != kerr.InvalidRecord.Code ||
				len(got.ErrorRecords) != 1 || fmt.Sprint(got.ErrorRecords[0].RelativeOffset) != index ||
				!strings.Contains(*got.ErrorRecords[0].ErrorMessage, reason)) {
				t.Errorf("case %d, codec %d: error %d %s, want %q", i, compression, got.ErrorCode, deref(got.ErrorMessage), test.invalid)
			}
		}
	}
	if t.Failed() {
		return
	}
	if got := harness.ReadValues(t, b.Client(kgo.ConsumeTopics("keyed")), 1)[0]; got != "text" {
		t.Errorf("a validated and recompressed record has the value %q", got)
	}
}

// produceValidated is produceRaw that retries, as producers do, if a busy broker could not consult its registry in time.
func produceValidated(t *testing.T, cl *kgo.Client, topic string, records []byte) (got kmsg.ProduceResponseTopicPartition) {
	t.Helper()
	testenv.Eventually(t, "the registry is available", func() bool {
		got = produceRaw(t, cl, topic, records)
		return got.ErrorCode != kerr.NotEnoughReplicas.Code
	})
	return got
}

// A cluster's external registry keeps its topic. The built-in one reads it, writes it only once it is adopted, and
// then protects it (R11). A mirror brings it to another cluster.
func TestSchemasAdoptionAndMirror(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), harness.AnyWeb)
	ctx, c, cl := harness.Context(t), b.Registry(), b.Client(kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	external := func(subject string, id int) error {
		return cl.ProduceSync(ctx, &kgo.Record{Topic: "_schemas",
			Key:   fmt.Appendf(nil, `{"subject":%q,"version":1,"magic":1,"keytype":"SCHEMA"}`, subject),
			Value: fmt.Appendf(nil, `{"subject":%q,"version":1,"id":%d,"schema":%q}`, subject, id, harness.AvroRecord(subject))}).FirstErr()
	}
	adopt := func(b *harness.Broker) error { return harness.Connect(t, b.Endpoint).AdoptSchemas(ctx) }
	wantError := func(err error, part string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Fatalf("got the error %v, want one with %q", err, part)
		}
	}
	wantError(adopt(b), "nothing to adopt")
	b.CreatePartitionedTopic("_schemas", 2, "cleanup.policy=compact")
	wantError(adopt(b), "one partition")
	c.Want("GET /subjects", "", 0, "=[]")
	if _, err := b.Admin().DeleteTopic(ctx, "_schemas"); err != nil {
		t.Fatal(err)
	}
	b.CreatePartitionedTopic("_schemas", 1)
	b.CreatePartitionedTopic("orders", 1, "confluent.value.schema.validation=true")
	wantError(b.AlterTopic("orders", "schema.registry.managed=true"), "only to the topic _schemas")
	if err := errors.Join(external("Old", 41), cl.ProduceSync(ctx, &kgo.Record{Topic: "_schemas", Key: []byte("junk"),
		Value: []byte(`{"id":50`)}).FirstErr()); err != nil {
		t.Fatal(err)
	}
	c.Want("GET /schemas/ids/41", "", 0, "Old")
	b.WantLog("skipping a record of _schemas", "key=junk")
	c.Want("POST /subjects/Old/versions", harness.AvroBody("Old"), 0, `"id":41,`)
	c.Want("POST /subjects/New/versions", harness.AvroBody("New"), 42205, "streambus schema adopt")
	c.Want("GET /mode", "", 0, "READONLY")
	wantError(adopt(b), "cleanup.policy=compact")
	if err := errors.Join(b.AlterTopic("_schemas", "cleanup.policy=compact"), adopt(b), adopt(b)); err != nil {
		t.Fatal(err)
	}
	c.Want("POST /subjects/orders-value/versions", harness.AvroBody("New"), 0, `"id":51,`)

	adm := b.Admin()
	_, deleted := adm.DeleteTopic(ctx, "_schemas")
	grown, _ := adm.CreatePartitions(ctx, 1, "_schemas")
	trimmed, _ := adm.DeleteRecords(ctx, kadm.OffsetsList{{Topic: "_schemas", At: 1}}.Offsets())
	for i, err := range []error{external("Late", 51), deleted, grown.Error(), trimmed.Error()} {
		if !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("operation %d on the managed topic: %v", i, err)
		}
	}
	wantError(b.AlterTopic("_schemas", "cleanup.policy=compact,delete"), "retention would delete schemas")
	wantError(b.AlterTopic("_schemas", "unclean.leader.election.enable=true"), "unclean")

	if testing.Short() {
		return // each cutover waits for an idle source
	}
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: harness.FrameWithSchemaID(51)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	target := harness.Start(t, harness.MemDir(t), harness.AnyWeb)
	from, to, moved := harness.Connect(t, b.Endpoint), harness.Connect(t, target.Endpoint), target.Registry()
	if err := to.Mirror(ctx, from, admin.MirrorOptions{Until: true}); err != nil {
		t.Fatal(err)
	}
	moved.Want("GET /schemas", "", 0, "="+c.Want("GET /schemas", "", 0))
	if done, err := to.Cutover(ctx, from, admin.MirrorOptions{}); err != nil || len(done) != 1 || done[0].Name != "orders" {
		t.Fatalf("the default cutover has cut over %v, %v", done, err)
	}
	if got := target.Client().ProduceSync(ctx, &kgo.Record{Topic: "orders",
		Value: harness.FrameWithSchemaID(41)}).FirstErr(); !errors.Is(got, kerr.InvalidRecord) {
		t.Errorf("the mirror topic does not validate: %+v", got)
	}
	moved.Want("POST /subjects/New/versions", harness.AvroBody("Newer"), 42205, "mirror cutover")
	wantError(adopt(target), "mirror cutover")
	c.Want("POST /subjects/Last/versions", harness.AvroBody("Last"), 0, `"id":52,`)
	if _, err := to.Cutover(ctx, from, admin.MirrorOptions{Topics: []string{"_schemas"}}); err != nil {
		t.Fatal(err)
	}
	moved.Want("POST /subjects/New/versions", harness.AvroBody("Newer"), 42205, "may belong to another")
	if err := adopt(target); err != nil {
		t.Fatal(err)
	}
	moved.Want("POST /subjects/New/versions", harness.AvroBody("Newer"), 0, `"id":53,`)

	// A target with a registry of its own keeps it.
	own := harness.Start(t, harness.MemDir(t), harness.AnyWeb)
	own.Registry().Want("POST /subjects/Own/versions", harness.AvroBody("Own"), 0)
	checks, _ := harness.Connect(t, own.Endpoint).VerifyMirror(ctx, from, admin.MirrorOptions{})
	if !strings.Contains(fmt.Sprint(checks), "a schema registry of its own") {
		t.Errorf("verification: %v", checks)
	}

	// A released topic is an ordinary one again.
	if err := errors.Join(b.AlterTopic("_schemas", "schema.registry.managed=false"), external("Late", 60)); err != nil {
		t.Fatal(err)
	}
	c.Want("GET /schemas/ids/60", "", 0)
	if _, err := adm.DeleteTopic(ctx, "_schemas"); err != nil {
		t.Fatal(err)
	}
	c.Want("GET /subjects", "", 0, "=[]")
	c.Want("POST /subjects/New/versions", harness.AvroBody("New"), 0, `"id":1,`)
}

// A mirror of all topics succeeds although the source reserves _schemas for its registry.
func TestSchemasMirrorWithoutPermission(t *testing.T) {
	t.Parallel()
	b, ctx := harness.StartSASL(t, harness.MemDir(t), harness.AnyWeb, "allow.everyone.if.no.acl.found=true"), harness.Context(t)
	b.Registry().Want("POST /subjects/s/versions", harness.AvroBody("R"), 0)
	b.CreatePartitionedTopic("orders", 1)
	to := harness.Connect(t, harness.Start(t, harness.MemDir(t)).Endpoint)
	for i, op := range []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationDescribeConfigs} {
		user := fmt.Sprint("mirror", i)
		b.CreateUser(user, "secret", kadm.ScramSha512)
		for _, rule := range []*kadm.ACLBuilder{
			kadm.NewACLs().Topics("*").Operations(kmsg.ACLOperationAll).Allow("User:" + user).AllowHosts(),
			kadm.NewACLs().Topics("_schemas").Operations(op).Deny("User:" + user).DenyHosts(),
		} {
			if made, err := b.Admin().CreateACLs(ctx, rule.ResourcePatternType(kadm.ACLPatternLiteral)); err != nil || made[0].Err != nil {
				t.Fatal(err, made)
			}
		}
		from, err := admin.Connect(admin.Options{Brokers: []string{b.Address("SASL_PLAINTEXT").String()}, User: user,
			Password: "secret", Timeout: harness.Timeout / 4})
		if err != nil {
			t.Fatal(err)
		}
		defer from.Close()
		if i == 0 {
			if err := to.Mirror(ctx, from, admin.MirrorOptions{Until: true}); err != nil {
				t.Fatal(err)
			}
		}
		if checks, err := to.VerifyMirror(ctx, from, admin.MirrorOptions{}); err != nil || !strings.Contains(fmt.Sprint(checks), "lacks READ") {
			t.Errorf("without %v: %v, %v", op, checks, err)
		}
	}
}

func TestSchemasPermissions(t *testing.T) {
	t.Parallel()
	b := harness.StartSASL(t, harness.MemDir(t), harness.AnyWeb)
	root := b.Registry()
	as := func(user string, op kmsg.ACLOperation, topics ...string) harness.RegistryClient {
		b.CreateUser(user, "secret", kadm.ScramSha256)
		rule := kadm.NewACLs().Topics(topics...).Operations(op).ResourcePatternType(kadm.ACLPatternPrefixed).Allow("User:" + user).AllowHosts()
		if made, err := b.Admin().CreateACLs(t.Context(), rule); err != nil || made[0].Err != nil {
			t.Fatal(err, made)
		}
		return harness.RegistryClient{T: t, URL: root.URL, User: user}
	}
	reader, writer := as("reader", kmsg.ACLOperationRead, "orders"), as("writer", kmsg.ACLOperationWrite, "orders", "com.shop.")
	owner := as("owner", kmsg.ACLOperationAll, "orders")
	order := func(subject string) string {
		return harness.SchemaBody(`{"type":"record","name":"Order","fields":[{"name":"item","type":"Item"}]}`,
			`"references":[{"name":"Item","subject":"`+subject+`","version":1}]`)
	}
	secret := guidOf(t, root.Want("POST /subjects/secrets-value/versions", harness.AvroBody("Item", "pin"), 0, `"id":1,`))

	reader.Want("POST /subjects/orders-value/versions", harness.AvroBody("R"), 40301, "write permission", `"orders"`)
	writer.Want("POST /subjects/orders-value/versions", order("secrets-value"), 40301, "describe permission")
	writer.Want("POST /subjects/com.shop.Item/versions", harness.AvroBody("Item"), 0, `"id":2,`)
	writer.Want("POST /subjects/orders-value/versions", order("com.shop.Item"), 0, `"id":3,`)
	writer.Want("POST /subjects/:.test:orders-key/versions", harness.AvroBody("Key"), 0)

	reader.Want("GET /schemas/ids/3", "", 0)
	reader.Want("GET /schemas/ids/2", "", 0) // referenced
	reader.Want("GET /subjects/com.shop.Item/versions/1", "", 0)
	reader.Want("GET /schemas/ids/2/subjects", "", 0, "=[]")
	reader.Want("GET /subjects", "", 0, `=[":.test:orders-key","orders-value"]`)
	reader.Want("GET /schemas", "", 0, "!pin")
	reader.Want("GET /config", "", 0)
	reader.Want("POST /subjects/orders-value", order("com.shop.Item"), 0)
	owner.Want("PUT /config/orders-key", `{"alias":"secrets-value"}`, 0)
	for _, request := range []string{
		"GET /schemas/ids/1/versions", "GET /subjects/secrets-value/versions", "GET /subjects/secrets-value/versions/1",
		"GET /subjects/missing-value/versions/1", "GET /subjects/orders-key/versions/1", "GET /subjects/com.shop.Item/versions/latest",
		"GET /subjects/secrets-value/versions/1/referencedby", "GET /subjects/secrets-value/metadata", "GET /config/secrets-value",
		"GET /mode/secrets-value", "POST /subjects/secrets-value", "POST /compatibility/subjects/secrets-value/versions",
		"DELETE /subjects/orders-value", "DELETE /subjects/orders-value/versions/1", "PUT /config/orders-value",
		"DELETE /config/orders-value", "PUT /mode/orders-value", "DELETE /mode/orders-value",
	} {
		reader.Want(request, harness.AvroBody("R"), 40301)
	}
	reader.Want("GET /schemas/ids/1", "", 40301, "!secrets")
	reader.Want("GET /schemas/guids/"+secret, "", 40301, "!secrets")
	b.WantLog("access denied", "audit.principal=User:reader", "audit.name=secrets", "audit.listener=web")

	owner.Want("PUT /config", `{"compatibility":"NONE"}`, 40301, "on the cluster")
	owner.Want("PUT /mode/:.test:", `{"mode":"READONLY"}`, 40301)
	owner.Want("PUT /mode/orders-value?force=true", `{"mode":"IMPORT"}`, 40301)
	root.Want("PUT /mode/orders-value?force=true", `{"mode":"IMPORT"}`, 0)
	owner.Want("POST /subjects/orders-value/versions", harness.SchemaBody(`"int"`, `"id":1000`), 40301)
	owner.Want("DELETE /mode/orders-value", "", 40301)
	root.Want("DELETE /mode/orders-value", "", 0)
	owner.Want("DELETE /subjects/orders-value", "", 0)
	b.WantLog("schema subject deleted", "audit.principal=User:owner")
}
