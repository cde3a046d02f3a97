package broker_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/wire/schema"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// framed returns a key or value that names a schema ID.
func framed(id int, body ...byte) []byte {
	return append(schema.AppendHeader(nil, uint32(id)), body...)
}

// setTopic changes one setting of a topic.
func (b *inProcess) setTopic(topic, setting string) error {
	key, value, _ := strings.Cut(setting, "=")
	altered, err := b.admin().AlterTopicConfigs(b.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	if err == nil && altered[0].Err != nil {
		err = fmt.Errorf("%w: %s", altered[0].Err, altered[0].ErrMessage)
	}
	return err
}

func (b *inProcess) createTopicWith(topic string, partitions int32, settings ...string) {
	b.t.Helper()
	set := map[string]*string{}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		set[key] = &value
	}
	if _, err := b.admin().CreateTopic(b.t.Context(), partitions, 1, set, topic); err != nil {
		b.t.Fatal(err)
	}
}

func TestSchemasValidation(t *testing.T) {
	t.Parallel()
	b := start(t, memDir(t), withRegistry)
	c, cl := b.registry(), b.client(kgo.MaxVersions(maxProduce(9)))
	const validate, strategy = "confluent.value.schema.validation=true", "confluent.value.subject.name.strategy="
	b.createTopicWith("plain", 1)
	b.createTopicWith("orders", 1, validate, "compressed.records.check=false")
	b.createTopicWith("keyed", 1, "confluent.key.schema.validation=true", "compression.type=gzip")
	b.createTopicWith("named", 1, validate, strategy+"RecordNameStrategy")
	b.createTopicWith("both", 1, validate, strategy+"io.confluent.kafka.serializers.subject.TopicRecordNameStrategy")
	if err := b.setTopic("plain", strategy+"com.example.Custom"); !errors.Is(err, kerr.InvalidConfig) {
		t.Errorf("an unknown strategy: %v", err)
	}
	if got := produceRaw(t, cl, "orders", built(-1, -1, -1, string(framed(1)))); got.ErrorCode != kerr.InvalidRecord.Code {
		t.Errorf("with an unused registry: %+v", got)
	}
	parsed, _ := schema.ParseGUID(guidOf(t, c.want("POST /subjects/orders-value/versions", avroBody("A"), 0)))
	guid := append([]byte{1}, parsed[:]...)
	c.want("POST /subjects/B/versions", avroBody("B"), 0, `"id":2,`)
	c.want("POST /subjects/both-A/versions", avroBody("A"), 0, `"id":1,`)
	c.want("POST /subjects/p.Second/versions", schemaBody(`syntax = "proto3"; package p; message First {} message Second {}`,
		`"schemaType":"PROTOBUF"`), 0, `"id":3,`)
	c.want("PUT /config/keyed-key", `{"alias":"B"}`, 0)
	c.want("DELETE /subjects/both-A", "", 0)

	type record struct{ key, value, header []byte }
	for i, test := range []struct {
		topic   string
		records []record
		invalid string // the index and a part of the reason
	}{
		{"plain", []record{{value: []byte("text")}}, ""},
		{"orders", []record{{key: []byte("text"), value: framed(1)}, {}, {value: guid}}, ""},
		{"orders", []record{{value: []byte("x"), header: guid}, {value: framed(2), header: framed(1)}}, ""},
		{"orders", []record{{value: framed(1)}, {value: []byte("text")}}, "1 no schema ID"},
		{"orders", []record{{value: []byte{}}}, "0 no schema ID"},
		{"orders", []record{{value: framed(1)}, {}, {value: framed(2)}}, `2 not registered under the subject "orders-value"`},
		{"orders", []record{{value: framed(1)}, {value: framed(1), header: framed(2)}}, "1 schema ID 2"},
		{"keyed", []record{{key: framed(2), value: []byte("text")}}, ""},
		{"keyed", []record{{key: guid}}, "0 the key has schema GUID"},
		{"named", []record{{value: framed(2)}, {value: framed(3, 2, 2)}}, ""},
		{"named", []record{{value: framed(3, 2, 2)}, {value: framed(3, 0)}}, `1 "p.First"`},
		{"named", []record{{value: framed(3, 2, 8)}}, "0 no record name"},
		{"named", []record{{value: framed(9)}}, "0 does not have"},
		{"both", []record{{value: framed(1)}}, ""},
		{"both", []record{{value: framed(2)}}, `0 "both-B"`},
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
			got := produceRaw(t, cl, test.topic, plain.Recoded(packed, compression))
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
	if got := values(t, b.client(kgo.ConsumeTopics("keyed")), 1)[0]; got != "text" {
		t.Errorf("a validated and recompressed record has the value %q", got)
	}
}

// A cluster's external registry keeps its topic. The built-in one reads it, writes it only once it is adopted, and
// then protects it (R11). A mirror brings it to another cluster.
func TestSchemasAdoptionAndMirror(t *testing.T) {
	t.Parallel()
	b := start(t, memDir(t), withRegistry)
	ctx, c, cl := within(t, testTimeout), b.registry(), b.client(kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	external := func(subject string, id int) error {
		return cl.ProduceSync(ctx, &kgo.Record{Topic: "_schemas",
			Key:   fmt.Appendf(nil, `{"subject":%q,"version":1,"magic":1,"keytype":"SCHEMA"}`, subject),
			Value: fmt.Appendf(nil, `{"subject":%q,"version":1,"id":%d,"schema":%q}`, subject, id, avroRecord(subject))}).FirstErr()
	}
	adopt := func(b *inProcess) error { return connect(t, b.addr).AdoptSchemas(ctx) }
	wantError := func(err error, part string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Fatalf("got the error %v, want one with %q", err, part)
		}
	}
	wantError(adopt(b), "nothing to adopt")
	b.createTopicWith("_schemas", 2, "cleanup.policy=compact")
	wantError(adopt(b), "one partition")
	c.want("GET /subjects", "", 0, "=[]")
	if _, err := b.admin().DeleteTopic(ctx, "_schemas"); err != nil {
		t.Fatal(err)
	}
	b.createTopicWith("_schemas", 1)
	b.createTopicWith("orders", 1, "confluent.value.schema.validation=true")
	wantError(b.setTopic("orders", "schema.registry.managed=true"), "only to the topic _schemas")
	if err := errors.Join(external("Old", 41), cl.ProduceSync(ctx, &kgo.Record{Topic: "_schemas", Key: []byte("junk"),
		Value: []byte(`{"id":50`)}).FirstErr()); err != nil {
		t.Fatal(err)
	}
	c.want("GET /schemas/ids/41", "", 0, "Old")
	b.wantLog("skipping a record of _schemas", "key=junk")
	c.want("POST /subjects/Old/versions", avroBody("Old"), 0, `"id":41,`)
	c.want("POST /subjects/New/versions", avroBody("New"), 42205, "streambus schema adopt")
	c.want("GET /mode", "", 0, "READONLY")
	wantError(adopt(b), "cleanup.policy=compact")
	if err := errors.Join(b.setTopic("_schemas", "cleanup.policy=compact"), adopt(b), adopt(b)); err != nil {
		t.Fatal(err)
	}
	c.want("POST /subjects/orders-value/versions", avroBody("New"), 0, `"id":51,`)

	adm := b.admin()
	_, deleted := adm.DeleteTopic(ctx, "_schemas")
	grown, _ := adm.CreatePartitions(ctx, 1, "_schemas")
	trimmed, _ := adm.DeleteRecords(ctx, kadm.OffsetsList{{Topic: "_schemas", At: 1}}.Offsets())
	for i, err := range []error{external("Late", 51), deleted, grown.Error(), trimmed.Error()} {
		if !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("operation %d on the managed topic: %v", i, err)
		}
	}
	wantError(b.setTopic("_schemas", "cleanup.policy=compact,delete"), "retention would delete schemas")
	wantError(b.setTopic("_schemas", "unclean.leader.election.enable=true"), "unclean")

	if testing.Short() {
		return // each cutover waits for an idle source
	}
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: framed(51)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	target := start(t, memDir(t), withRegistry)
	from, to, moved := connect(t, b.addr), connect(t, target.addr), target.registry()
	if err := to.Mirror(ctx, from, admin.MirrorOptions{Until: true}); err != nil {
		t.Fatal(err)
	}
	moved.want("GET /schemas", "", 0, "="+c.want("GET /schemas", "", 0))
	if done, err := to.Cutover(ctx, from, admin.MirrorOptions{}); err != nil || len(done) != 1 || done[0].Name != "orders" {
		t.Fatalf("the default cutover has cut over %v, %v", done, err)
	}
	if got := target.client().ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: framed(41)}).FirstErr(); !errors.Is(got, kerr.InvalidRecord) {
		t.Errorf("the mirror topic does not validate: %+v", got)
	}
	moved.want("POST /subjects/New/versions", avroBody("Newer"), 42205, "mirror cutover")
	wantError(adopt(target), "mirror cutover")
	c.want("POST /subjects/Last/versions", avroBody("Last"), 0, `"id":52,`)
	if _, err := to.Cutover(ctx, from, admin.MirrorOptions{Topics: []string{"_schemas"}}); err != nil {
		t.Fatal(err)
	}
	moved.want("POST /subjects/New/versions", avroBody("Newer"), 42205, "may belong to another")
	if err := adopt(target); err != nil {
		t.Fatal(err)
	}
	moved.want("POST /subjects/New/versions", avroBody("Newer"), 0, `"id":53,`)

	// A target with a registry of its own keeps it.
	own := start(t, memDir(t), withRegistry)
	own.registry().want("POST /subjects/Own/versions", avroBody("Own"), 0)
	checks, _ := connect(t, own.addr).VerifyMirror(ctx, from, admin.MirrorOptions{})
	if !strings.Contains(fmt.Sprint(checks), "a schema registry of its own") {
		t.Errorf("verification: %v", checks)
	}

	// A released topic is an ordinary one again.
	if err := errors.Join(b.setTopic("_schemas", "schema.registry.managed=false"), external("Late", 60)); err != nil {
		t.Fatal(err)
	}
	c.want("GET /schemas/ids/60", "", 0)
	if _, err := adm.DeleteTopic(ctx, "_schemas"); err != nil {
		t.Fatal(err)
	}
	c.want("GET /subjects", "", 0, "=[]")
	c.want("POST /subjects/New/versions", avroBody("New"), 0, `"id":1,`)
}

// A mirror of all topics succeeds although the source reserves _schemas for its registry.
func TestSchemasMirrorWithoutPermission(t *testing.T) {
	t.Parallel()
	b, ctx := startSASL(t, memDir(t), withRegistry, "allow.everyone.if.no.acl.found=true"), within(t, testTimeout)
	b.registry().want("POST /subjects/s/versions", avroBody("R"), 0)
	b.createTopicWith("orders", 1)
	to := connect(t, start(t, memDir(t)).addr)
	for i, op := range []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationDescribeConfigs} {
		user := fmt.Sprint("mirror", i)
		b.user(user, "secret", kadm.ScramSha512)
		for _, rule := range []*kadm.ACLBuilder{
			kadm.NewACLs().Topics("*").Operations(kmsg.ACLOperationAll).Allow("User:" + user).AllowHosts(),
			kadm.NewACLs().Topics("_schemas").Operations(op).Deny("User:" + user).DenyHosts(),
		} {
			if made, err := b.admin().CreateACLs(ctx, rule.ResourcePatternType(kadm.ACLPatternLiteral)); err != nil || made[0].Err != nil {
				t.Fatal(err, made)
			}
		}
		from, err := admin.Connect(admin.Options{Brokers: []string{b.Address("SASL_PLAINTEXT").String()}, User: user,
			Password: "secret", Timeout: testTimeout / 4})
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
	b := startSASL(t, memDir(t), withRegistry)
	root := b.registry()
	as := func(user string, op kmsg.ACLOperation, topics ...string) registryClient {
		b.user(user, "secret", kadm.ScramSha256)
		rule := kadm.NewACLs().Topics(topics...).Operations(op).ResourcePatternType(kadm.ACLPatternPrefixed).Allow("User:" + user).AllowHosts()
		if made, err := b.admin().CreateACLs(t.Context(), rule); err != nil || made[0].Err != nil {
			t.Fatal(err, made)
		}
		return registryClient{t: t, url: root.url, user: user}
	}
	reader, writer := as("reader", kmsg.ACLOperationRead, "orders"), as("writer", kmsg.ACLOperationWrite, "orders", "com.shop.")
	owner := as("owner", kmsg.ACLOperationAll, "orders")
	order := func(subject string) string {
		return schemaBody(`{"type":"record","name":"Order","fields":[{"name":"item","type":"Item"}]}`,
			`"references":[{"name":"Item","subject":"`+subject+`","version":1}]`)
	}
	secret := guidOf(t, root.want("POST /subjects/secrets-value/versions", avroBody("Item", "pin"), 0, `"id":1,`))

	reader.want("POST /subjects/orders-value/versions", avroBody("R"), 40301, "write permission", `"orders"`)
	writer.want("POST /subjects/orders-value/versions", order("secrets-value"), 40301, "describe permission")
	writer.want("POST /subjects/com.shop.Item/versions", avroBody("Item"), 0, `"id":2,`)
	writer.want("POST /subjects/orders-value/versions", order("com.shop.Item"), 0, `"id":3,`)
	writer.want("POST /subjects/:.test:orders-key/versions", avroBody("Key"), 0)

	reader.want("GET /schemas/ids/3", "", 0)
	reader.want("GET /schemas/ids/2", "", 0) // referenced
	reader.want("GET /subjects/com.shop.Item/versions/1", "", 0)
	reader.want("GET /schemas/ids/2/subjects", "", 0, "=[]")
	reader.want("GET /subjects", "", 0, `=[":.test:orders-key","orders-value"]`)
	reader.want("GET /schemas", "", 0, "!pin")
	reader.want("GET /config", "", 0)
	reader.want("POST /subjects/orders-value", order("com.shop.Item"), 0)
	owner.want("PUT /config/orders-key", `{"alias":"secrets-value"}`, 0)
	for _, request := range []string{
		"GET /schemas/ids/1/versions", "GET /subjects/secrets-value/versions", "GET /subjects/secrets-value/versions/1",
		"GET /subjects/missing-value/versions/1", "GET /subjects/orders-key/versions/1", "GET /subjects/com.shop.Item/versions/latest",
		"GET /subjects/secrets-value/versions/1/referencedby", "GET /subjects/secrets-value/metadata", "GET /config/secrets-value",
		"GET /mode/secrets-value", "POST /subjects/secrets-value", "POST /compatibility/subjects/secrets-value/versions",
		"DELETE /subjects/orders-value", "DELETE /subjects/orders-value/versions/1", "PUT /config/orders-value",
		"DELETE /config/orders-value", "PUT /mode/orders-value", "DELETE /mode/orders-value",
	} {
		reader.want(request, avroBody("R"), 40301)
	}
	reader.want("GET /schemas/ids/1", "", 40301, "!secrets")
	reader.want("GET /schemas/guids/"+secret, "", 40301, "!secrets")
	b.wantLog("access denied", "audit.principal=User:reader", "audit.name=secrets", "audit.listener=web")

	owner.want("PUT /config", `{"compatibility":"NONE"}`, 40301, "on the cluster")
	owner.want("PUT /mode/:.test:", `{"mode":"READONLY"}`, 40301)
	owner.want("PUT /mode/orders-value?force=true", `{"mode":"IMPORT"}`, 40301)
	root.want("PUT /mode/orders-value?force=true", `{"mode":"IMPORT"}`, 0)
	owner.want("POST /subjects/orders-value/versions", schemaBody(`"int"`, `"id":1000`), 40301)
	owner.want("DELETE /mode/orders-value", "", 40301)
	root.want("DELETE /mode/orders-value", "", 0)
	owner.want("DELETE /subjects/orders-value", "", 0)
	b.wantLog("schema subject deleted", "audit.principal=User:owner")
}
