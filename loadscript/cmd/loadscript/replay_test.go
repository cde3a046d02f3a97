package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire/client/registryclient"
)

type registered = registryclient.Version

// listRegistry serves versions, whose IDs are their positions from 1, and returns the flag that names it.
func listRegistry(t *testing.T, initial ...registered) string {
	var mu sync.Mutex
	var versions []registered
	counts := map[string]int{}
	add := func(v registered) {
		counts[v.Subject]++
		v.ID, v.Version = len(versions)+1, counts[v.Subject]
		versions = append(versions, v)
	}
	for _, v := range initial {
		add(v)
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		posted := registered{Subject: strings.Split(r.URL.Path, "/")[2]}
		if json.NewDecoder(r.Body).Decode(&posted) == nil && strings.HasSuffix(r.URL.Path, "/versions") {
			add(posted)
		}
		for _, v := range slices.Backward(versions) {
			byID := fmt.Sprint("/schemas/ids/", v.ID)
			response := map[string]any{byID: v, byID + "/versions": []registered{v},
				registryclient.VersionPath(v.Subject, v.Version): v, registryclient.VersionPath(v.Subject, -1): v}[r.URL.Path]
			if posted.Subject == v.Subject && posted.Schema == v.Schema && slices.Equal(posted.References, v.References) {
				response = v
			}
			if response != nil {
				_ = json.NewEncoder(w).Encode(response)
				return
			}
		}
		http.Error(w, `{"error_code": 40403}`, http.StatusNotFound)
	}))
	t.Cleanup(s.Close)
	return " --schema-registry " + s.URL
}

func avroRecord(subject, name string, fields ...string) registered {
	for i, f := range fields {
		fields[i] = fmt.Sprintf(`{"name":%q,"type":"string"}`, f)
	}
	return registered{Subject: subject, Schema: fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(fields, ","))}
}

func avroData(id byte, fields ...string) []byte {
	data := []byte{0, 0, 0, 0, id}
	for _, f := range fields {
		data = append(append(data, byte(2*len(f))), f...)
	}
	return data
}

// replayDir is a directory for captures, scripts and results.
type replayDir struct {
	t    *testing.T
	path string
}

func (d replayDir) write(name, text string) string {
	path := filepath.Join(d.path, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		d.t.Fatal(err)
	}
	return path
}

// run returns the command line for a scenario with the given arguments.
func (d replayDir) run(args string) string {
	return "run -q --brokers BROKER --out " + d.path + "/out " + d.write("s.star", `scenario("s", `+args+")")
}

func (d replayDir) capture() string { return "capture t --force --brokers BROKER -o " + d.path + "/c" }

func stagingCluster(t *testing.T, partitions int32) topicCluster {
	fake := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(partitions, "t"), kfake.ClusterID("staging"))
	t.Cleanup(fake.Close)
	return topicCluster{fake, t}
}

func TestMaskedTrafficReachesAnotherRegistry(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const address, secret = "ada@real.test", "the secret of real.test"
	key, first, city := registered{Subject: "t-key", Schema: `"string"`}, avroRecord("t-value", "U", "email"), avroRecord("city", "City", "name")
	second := avroRecord("t-value", "U", "city", "email")
	second.Schema = strings.Replace(second.Schema, "string", "City", 1)
	second.References = []registryclient.Reference{{Name: "City", Subject: "city", Version: 1}}
	source := listRegistry(t, key, first, city, second)
	target := listRegistry(t, avroRecord("city", "City"), avroRecord("payments-value", "P", "iban"), key, first)
	production := newTopicCluster(t, kgo.KeySliceRecord(avroData(1, address), avroData(2, address)),
		kgo.KeySliceRecord(avroData(1, address), avroData(4, "Lyon", address)))
	staging, d := stagingCluster(t, 1), replayDir{t, t.TempDir()}
	withSecret := " --mask-secret-file " + replayDir{t, t.TempDir()}.write("secret", secret)
	const plain = `replay("c", speed = "max")`

	production.expect(d.capture(), plan.ExitPass, "only if you capture with --schema-registry")
	staging.expect(d.run(plain)+target, plan.ExitConfig, "key schema 1 does not decode.*--skip-topic-check")
	production.expect(d.run(`replay("c", to = "u", key = gen.uuid(), fields = {"email": gen.email()})`)+source, plan.ExitPass, "taken to be")

	production.expect(d.capture()+source, plan.ExitPass, "3 schemas")
	staging.expect(d.run(plain), plan.ExitConfig, "name its registry")
	staging.expect(d.run(plain)+target, plan.ExitConfig, "value schema 4.*City.*--register-schemas")
	staging.expect(d.run(`replay("c", mask = ["key", "value.email"], fields = {"city.name?": "Lyon"})`)+target+withSecret+" --register-schemas",
		plan.ExitPass, "")

	production.expect(d.capture()+source+" --mask value.email", plan.ExitConfig, "key has a copy.*no file was written")
	production.expect(d.capture()+source+withSecret+" --mask value.email --mask key", plan.ExitPass, "")
	staging.expect(d.run(plain)+target, plan.ExitPass, "")

	got := staging.records()
	if len(got) != 4 || !bytes.HasSuffix(got[0].Key, []byte("@example.com")) {
		t.Fatalf("got %+v", got)
	}
	pseudonym := string(got[0].Key[6:])
	for i, r := range got {
		want := [][]byte{avroData(4, pseudonym), avroData(6, "Lyon", pseudonym)}[i%2]
		if !bytes.Equal(r.Key, avroData(3, pseudonym)) || !bytes.Equal(r.Value, want) {
			t.Errorf("record %d is %q, %q", i, r.Key, r.Value)
		}
	}
	_ = filepath.WalkDir(d.path, func(path string, _ fs.DirEntry, _ error) error {
		if content, _ := os.ReadFile(path); bytes.Contains(content, []byte("real.test")) {
			t.Errorf("%s has the address or the secret", path)
		}
		return nil
	})
	// A translated key has another hash, so the destination need not have the captured partition count.
	wide := stagingCluster(t, 7)
	wide.expect(d.run(plain)+target, plan.ExitPass, "")
	if n := wide.PartitionInfo("t", gen.Partition(got[0].Key, 7)).HighWatermark; n != 2 {
		t.Errorf("the key's partition has %d records", n)
	}
}

const declared = `schema = gen.schema(subject = "t-value"), `

func TestADeclaredSchemaLocatesTheFieldsOfACaptureWithoutSchemas(t *testing.T) {
	t.Parallel()
	c, d := stagingCluster(t, 1), replayDir{t, t.TempDir()}
	registry := listRegistry(t, avroRecord("t-value", "U", "city"), avroRecord("t-value", "U", "email", "city"))
	d.write("c", kcatLine(0, "", avroData(1, "Lyon"))+kcatLine(0, "", avroData(2, "ada@real.test", "Lyon")))
	c.expect(d.run(`replay("c", to = "t", speed = "max", `+declared+`fields = {"email": gen.email()})`)+registry, plan.ExitPass, "")
	got := c.records()
	if len(got) != 2 || !bytes.Equal(got[0].Value, avroData(1, "Lyon")) ||
		!bytes.Contains(got[1].Value, []byte("@example.")) || bytes.Contains(got[1].Value, []byte("real.test")) {
		t.Errorf("the topic has %v", got)
	}
}

func TestACaptureWithoutSchemasIsNotMaskedByThoseOfAnotherCluster(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	production := newTopicCluster(t, kgo.SliceRecord(avroData(1, "ada@real.test", "Lyon")))
	staging, d := stagingCluster(t, 1), replayDir{t, t.TempDir()}
	swapped := listRegistry(t, avroRecord("t-value", "U", "city", "email"))
	production.expect(d.capture(), plan.ExitPass, "")
	for _, change := range []string{`mask = ["value.email"]`, `fields = {"email": gen.shared(gen.email())}`, declared + `mask = ["value.email"]`,
		declared + `fields = {"email": gen.email()}`, declared + `mask = ["value.email?"]`, declared + `fields = {"city": gen.name()}`} {
		staging.expect(d.run(`replay("c", `+change+`)`)+swapped+" --skip-topic-check", plan.ExitConfig, `(?s)originals.*--trust-schema-ids`)
	}
	if n := len(staging.records()); n != 0 {
		t.Fatalf("%d records were sent", n)
	}
	same, command := listRegistry(t, avroRecord("t-value", "U", "email", "city")), `replay("c", speed = "max", mask = ['value.city="x"'])`
	production.expect(d.run(command)+same+" --allow-captured-topic", plan.ExitPass, "")
	staging.expect(d.run(command)+same+" --trust-schema-ids", plan.ExitPass, "")
	if got := staging.records(); len(got) != 1 || !bytes.Equal(got[0].Value, avroData(1, "ada@real.test", "x")) {
		t.Errorf("the topic has %v", got)
	}
	var results struct{ Verdict struct{ Warnings []string } }
	data, _ := os.ReadFile(d.path + "/out/results.json")
	if err := json.Unmarshal(data, &results); err != nil || !strings.Contains(fmt.Sprint(results), "schema IDs") {
		t.Errorf("warnings %v, want one about the schema IDs; %v", results, err)
	}
}

func TestAFrequentCopyIsPassedOnOnlyOnRequest(t *testing.T) {
	t.Parallel()
	c := newTopicCluster(t, kgo.KeyStringRecord("o-4711", `{"id":"o-4711"}`), kgo.KeyStringRecord("o-4712", `{"id":"o-4712"}`))
	d := replayDir{t, t.TempDir()}
	c.expect(d.capture()+" --mask value.id", plan.ExitConfig, `key of topic t repeats .* 2 of 2 records.*no file was written`)
	c.expect(d.capture()+" --mask value.id --allow-copies id", plan.ExitConfig, "is not replaced")
	c.expect(d.capture()+" --mask value.id --allow-copies value.id", plan.ExitPass, "unmasked in topic t: key")
	c.expect(d.capture()+" --mask value.id --allow-copies key", plan.ExitPass, "unmasked in topic t: key")
	c.expect(d.capture(), plan.ExitPass, "")
	staging, command := stagingCluster(t, 1), d.run(`replay("c", speed = "max", fields = {"id": gen.name()})`)
	staging.expect(command, plan.ExitScript, `key of topic t repeats .* 2 of 2 records.* --allow-copies "t:key"`)
	staging.expect(command+" --skip-unmaskable", plan.ExitScript, "no record of topic t can be masked")
	staging.expect(command+" --allow-copies id --allow-copies di", plan.ExitConfig, "is not replaced")
	staging.expect(command+" --allow-copies id", plan.ExitPass, "")
	if got := staging.records(); len(got) != 2 || string(got[0].Key) != "o-4711" || bytes.Contains(got[0].Value, got[0].Key) {
		t.Errorf("the topic has %v", got)
	}
}

func TestARareCopyIsNeitherWrittenNorSent(t *testing.T) {
	t.Parallel()
	records := []*kgo.Record{kgo.StringRecord(`{"name":"Alan Turing","note":"sent by Ada Lovelace"}`),
		kgo.StringRecord(`{"name":"Ada Lovelace","note":"call Ada Lovelace"}`)}
	for n := range 20 {
		records = append(records, kgo.StringRecord(fmt.Sprintf(`{"name":"Customer %d","note":"paid"}`, n)))
	}
	c, d := newTopicCluster(t, records...), replayDir{t, t.TempDir()}
	const warning = `masking omits 2 of 22 records of topic t, because value.note has a copy of "value.name"`
	replay := func(script, output string) {
		t.Helper()
		staging := stagingCluster(t, 1)
		staging.expect(d.run(script), plan.ExitPass, output)
		got := staging.records()
		if len(got) != 20 || slices.ContainsFunc(got, func(r *kgo.Record) bool { return bytes.Contains(r.Value, []byte("Ada")) }) {
			t.Errorf("%s sent %d records, the first with %s", script, len(got), got[0].Value)
		}
	}
	c.expect(d.capture()+" --mask value.name", plan.ExitPass, warning)
	replay(`replay("c", speed = "max")`, "")
	c.expect(d.capture(), plan.ExitPass, "")
	replay(`replay("c", speed = "max", mask = ["value.name"])`, warning)
}

func TestUndeclaredProtobufFieldsArePassedOnOnlyOnRequest(t *testing.T) {
	t.Parallel()
	const declared = "\x00\x00\x00\x00\x01\x00\x0a\x02ab"
	const undeclared, allow = declared + "\x2a\x03Ada", " --allow-copies t:value.(undeclared)"
	registry := listRegistry(t, registered{Subject: "t-value", Type: "PROTOBUF", Schema: `syntax = "proto3"; message M { string a = 1; }`})
	c, d := newTopicCluster(t, kgo.KeyStringRecord("k", declared), kgo.KeyStringRecord("k", undeclared)), replayDir{t, t.TempDir()}
	const refusal, masked = `offset 1 of t/0 .* the unknown field 5 in M.*"t:value.\(undeclared\)"`, `replay("c", speed = "max", mask = ["key"])`
	replay := func(line string, code plan.ExitCode, output string, want ...string) {
		t.Helper()
		staging := stagingCluster(t, 1)
		staging.expect(line+registry, code, output)
		if got := staging.records(); !slices.EqualFunc(got, want, func(r *kgo.Record, value string) bool { return string(r.Value) == value }) {
			t.Errorf("%s sent %+v", line, got)
		}
	}
	c.expect(d.capture()+registry+" --mask key", plan.ExitConfig, refusal+".*no file was written")
	c.expect(d.capture()+registry+" --mask key --skip-unmaskable", plan.ExitPass, "omits 1 of 2")
	replay(d.run(`replay("c", speed = "max")`), plan.ExitPass, "", declared)

	c.expect(d.capture()+registry, plan.ExitPass, "")
	replay(d.run(masked), plan.ExitScript, refusal)
	replay(d.run(masked)+" --skip-unmaskable", plan.ExitPass, "omits 1 of 2", declared)
	replay(d.run(masked)+allow, plan.ExitPass, `unmasked in topic t: value.\(undeclared\), value.a`, declared, undeclared)
}

func TestFieldsEditsWhatItCanAndWarnsOfTheRest(t *testing.T) {
	t.Parallel()
	c, d := stagingCluster(t, 1), replayDir{t, t.TempDir()}
	values := []string{`{"created":"10:00:01","updated":"10:00:01"}`, `{"created":"10:00:02","updated":"10:00:02"}`, `{"n":"[1]"}`, "text"}
	var lines string
	for _, value := range values {
		lines += kcatLine(0, "", []byte(value))
	}
	d.write("c", lines)
	c.expect(d.run(`replay("c", to = "t", speed = "max", fields = {"created": 0, "n.m?": 1})`), plan.ExitPass,
		`(?s)warning: "created" is missing in 1 of 4.*warning: no captured record has "n.m\?".*leaves 1 of 4.*warning: value.updated`)
	values[0], values[1] = `{"created":0,"updated":"10:00:01"}`, `{"created":0,"updated":"10:00:02"}`
	if got := c.records(); !slices.EqualFunc(got, values, func(r *kgo.Record, want string) bool { return string(r.Value) == want }) {
		t.Errorf("the topic has %v", got)
	}
}

func TestARenamedFieldIsShown(t *testing.T) {
	t.Parallel()
	c, d := newTopicCluster(t, kgo.StringRecord(`{"name":"Ada"}`), kgo.StringRecord(`{"who":"Bob"}`)), replayDir{t, t.TempDir()}
	const shown = `note: unmasked in topic t: value.who\n.*warning: "value.name" is missing in 1 of 2 records`
	c.expect(d.capture()+" --mask value.name", plan.ExitPass, shown)
	c.expect("plan "+d.write("p.star", `scenario("s", replay("c", to = "u", mask = ["value.name"]))`), plan.ExitPass, shown)
	c.expect(d.capture()+" --mask value.name --mask value.who", plan.ExitPass, "unmasked in topic t: nothing")
}

func TestOnlyWarningsOfMaskingQualifyTheVerdict(t *testing.T) {
	t.Parallel()
	for argument, want := range map[string]bool{
		`mask = ["value.name"]`: true, `fields = {"name": gen.name()}`: true, `mask = ["value.name?"]`: false, `fields = {"name": 0}`: false,
	} {
		c, d := stagingCluster(t, 1), replayDir{t, t.TempDir()}
		d.write("c", kcatLine(0, "", []byte(`{"name":"Ada"}`))+kcatLine(0, "", []byte(`{"who":"Bob"}`)))
		c.expect(d.run(`replay("c", to = "t", speed = "max", `+argument+")"), plan.ExitPass, "")
		var results struct{ Verdict struct{ Warnings []string } }
		data, err := os.ReadFile(d.path + "/out/results.json")
		if err := errors.Join(err, json.Unmarshal(data, &results)); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(results.Verdict.Warnings, "\n"); strings.Contains(got, "is missing in 1 of 2 records") != want {
			t.Errorf("%s: the verdict has the warnings %q", argument, got)
		}
	}
}

// The expected values are the output of release 0.8.
func TestASecretKeepsItsNamesAndAddresses(t *testing.T) {
	t.Parallel()
	c, d := stagingCluster(t, 1), replayDir{t, t.TempDir()}
	d.write("c", kcatLine(0, "", []byte(`{"email":"ada@real.test","name":"Ada Real"}`)))
	script := d.write("p.star", `scenario("s", replay("c", to = "u", fields = {"email": gen.email(), "name": gen.name()}))`)
	c.expect("plan "+script+" --mask-secret-file "+d.write("secret", "0123456789abcdef"), plan.ExitPass, regexp.QuoteMeta(`{"email":"eva.suzuki6781@example.net","name":"Chen Brown"}`))
}

func TestCaptureHasTheCodecAndSettingsButNoUnmaskableRecord(t *testing.T) {
	t.Parallel()
	c, d := stagingCluster(t, 1), replayDir{t, t.TempDir()}
	client := c.client(kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.GzipCompression()))
	_, err := kadm.NewClient(client).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("5000")}}, "t")
	text := strings.Repeat("real ", 200)
	if err := errors.Join(err, client.ProduceSync(t.Context(), kgo.StringRecord(text), kgo.StringRecord(`{"a":"`+text+`"}`)).FirstErr()); err != nil {
		t.Fatal(err)
	}
	c.expect(d.capture()+" --mask value.a --skip-unmaskable", plan.ExitPass, "omits 1 of 2 records")
	file, _ := os.ReadFile(d.path + "/c")
	if bytes.Contains(file, []byte("real ")) || !bytes.Contains(file, []byte(`"codec":"gzip","settings":{"max.message.bytes":"5000"}`)) {
		t.Errorf("got %q", file)
	}
}

func kcatLine(partition int32, key string, value []byte) string {
	return fmt.Sprintf(`{"topic":"a","partition":%d,"ts":1,"key":%q,"payload":%s}`+"\n", partition, key, gen.Quote(value))
}

func TestReplayIsRefusedBeforeItsFirstRecord(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c, d := stagingCluster(t, 1), replayDir{t, t.TempDir()}
	registry := listRegistry(t, avroRecord("a-value", "U", "email"), avroRecord("a-value", "U", "mail"))
	many := strings.Repeat(kcatLine(0, "", []byte(`{"email":"ada@real.test","name":"Ada Real"}`)), 1500)
	for _, bad := range []struct{ last, fields, want string }{
		{`{}`, `"phone?": gen.name()`, `no captured record has "phone`},
		{`{"email":"ada@real.test","login":"ada@real.test"}`, `"email": gen.email()`, `value.login has a copy of "email"`},
		{`{"after":{"Email":"ada@real.test"}}`, `"email": gen.shared(gen.email())`, `value.after.Email has a copy`},
		{string(avroData(2, "ada@real.test")), `"email": gen.email()`, `value.mail has a copy`},
		{`ada@real.test`, `"email": gen.email()`, "not a JSON.*--skip-unmaskable"},
	} {
		d.write("c", many+kcatLine(0, "", []byte(bad.last)))
		c.expect(d.run(`replay("c", to = "t", fields = {`+bad.fields+`})`)+registry, plan.ExitScript, bad.want)
	}
	c.expect(d.run(`replay("c", to = "t", speed = "max", fields = {"email": gen.email()})`)+" --skip-unmaskable", plan.ExitPass, "omits 1 of 1501 records")
	got := c.records()
	if len(got) != 1500 || !bytes.Equal(got[0].Value, got[1499].Value) || !bytes.Contains(got[0].Value, []byte("@example.")) {
		t.Fatalf("%d records, from %s", len(got), got[0].Value)
	}
	// A replacement that the schema rejects only after the tried records ends the load.
	d.write("c", many+kcatLine(0, "", avroData(1, "ada@real.test")))
	c.expect(d.run(`replay("c", to = "t", speed = "max", fields = {"email": [1]})`)+registry+" --skip-topic-check",
		plan.ExitPass, `(?s)INVALID.*schema\s+1|schema\s+1.*INVALID`)
	if n := len(c.records()); n != 3000 {
		t.Errorf("%d records", n)
	}
}

func TestEveryFlowIsCheckedAgainstItsTopic(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	const load = `, executor = records(3)`
	d, registry := replayDir{t, t.TempDir()}, listRegistry(t, avroRecord("t-value", "U", "email"))
	avro, empty := newTopicCluster(t, kgo.SliceRecord(avroData(1, "text"))), stagingCluster(t, 12)
	var lines string
	for _, key := range strings.Split("abcdefghij", "") {
		lines += kcatLine(gen.Partition([]byte(key), 3), key, []byte("{}"))
	}
	d.write("c", lines)
	const refusal = `(?s)values\s+are\s+data.*--skip-topic-check`
	for _, flows := range []string{`produce("t")`, `produce("in"), process("in", to = "t", group = "g")`, `replay("c", to = "t", partitioner = "key")`} {
		avro.expect(d.run(flows+load), plan.ExitConfig, refusal)
	}
	avro.expect("producer-perf-test --bootstrap-server BROKER --topic t --num-records 1 --record-size 9 --throughput -1", plan.ExitConfig, refusal)
	if n := len(avro.records()); n != 1 {
		t.Errorf("the topic has %d records", n)
	}
	avro.expect(d.run(`produce("t", value = gen.schema(subject = "t-value"))`+load)+registry, plan.ExitPass, "")
	avro.expect(d.run(`produce("t")`+load)+" --skip-topic-check", plan.ExitPass, "")
	empty.expect(d.run(`produce("t")`+load)+registry, plan.ExitConfig, "subject t-value")
	empty.expect(d.run(`replay("c", to = "t")`), plan.ExitConfig, "12 partitions")
}

const doubt = "some keys of topic t can be integers, or have .*--read-as t:key=binary.*--read-as t:key=schema"

func keyed(keys ...string) (records []*kgo.Record) {
	for _, key := range keys {
		records = append(records, kgo.KeyStringRecord(key, "v"))
	}
	return records
}

// wideIntegers returns 64-bit integers that begin like more missing schema IDs than a capture looks up.
func wideIntegers(second byte) (keys []string) {
	for i := range byte(20) {
		keys = append(keys, string([]byte{0, second, 0, 1, i, 0, 0, 0x80}))
	}
	return keys
}

// avroLongs returns consecutive numbers with schema ID 1, which take 8 bytes each.
func avroLongs(n int64) (keys []string) {
	for i := range n {
		keys = append(keys, string(binary.AppendVarint(avroData(1), 10_000+i)))
	}
	return keys
}

// Each case has 64-bit integers as keys, of which some begin like schema ID 1 and decode with that schema.
func TestIntegerKeysAreNotTakenForThoseOfASchema(t *testing.T) {
	t.Parallel()
	const message, id1 = `syntax = "proto3"; message M { int64 id = 2; }`, 1 << 24
	const declared, undeclared, malformed = id1 + 0x1001, id1 + 0x2801, id1 + 0x1080
	for name, c := range map[string]struct {
		subject string
		keys    []uint64
	}{
		"all decode":              {"u-key", []uint64{declared, declared + 1, declared + 2}},
		"few decode":              {"M", []uint64{malformed, malformed + 1, declared}},
		"one key, unknown field":  {"u-key", []uint64{undeclared, undeclared}},
		"the topic's old subject": {"t-key", []uint64{declared, 7001, 7002}},
		"all fit the old subject": {"t-key", []uint64{declared, declared + 1, declared + 2}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var records []*kgo.Record
			for _, key := range c.keys {
				records = append(records, kgo.KeySliceRecord(binary.BigEndian.AppendUint64(nil, key), fmt.Appendf(nil, `{"id":%d}`, key)))
			}
			source := listRegistry(t, registered{Subject: c.subject, Type: "PROTOBUF", Schema: message})
			target := listRegistry(t, avroRecord("other", "O")) + " --register-schemas"
			production, d := newTopicCluster(t, records...), replayDir{t, t.TempDir()}
			replay := func(masks, flags string, want func(got, original *kgo.Record) bool) {
				t.Helper()
				staging := stagingCluster(t, 1)
				staging.expect(d.run(`replay("c", speed = "max"`+masks+")")+flags, plan.ExitPass, "")
				if got := staging.records(); !slices.EqualFunc(got, records, want) {
					t.Errorf("the replay with %q and %q sent %+v", masks, flags, got)
				}
			}
			unchanged := func(got, original *kgo.Record) bool { return bytes.Equal(got.Key, original.Key) }
			joined := func(got, original *kgo.Record) bool {
				return len(got.Key) == 8 && !unchanged(got, original) &&
					string(got.Value) == fmt.Sprintf(`{"id":%d}`, int64(binary.BigEndian.Uint64(got.Key)))
			}
			const masks, asBinary = `, mask = ["key", "value.id"]`, " --read-as t:key=binary"

			production.expect(d.capture()+source, plan.ExitPass, doubt)
			stagingCluster(t, 1).expect(d.run(`replay("c")`)+target+" --skip-topic-check", plan.ExitConfig, doubt)
			stagingCluster(t, 1).expect(d.run(`replay("c"`+masks+")")+source, plan.ExitScript, doubt)
			replay("", source+" --skip-topic-check", unchanged)
			replay("", asBinary, unchanged)
			replay(masks, target+asBinary, joined)

			production.expect(d.capture()+source+" --mask value.id", plan.ExitConfig, `key of topic t repeats the originals of "value.id"`)
			production.expect(d.capture()+source+" --mask value.id --mask key", plan.ExitConfig, doubt+".*no file was written")
			production.expect(d.capture()+source+" --mask value.id --mask key"+asBinary, plan.ExitPass, "")
			replay("", target, joined)
		})
	}
}

func TestDoubtfulKeysAreSearchedByTheirSchema(t *testing.T) {
	t.Parallel()
	const key, value = "\x00\x00\x00\x00\x01\x82\x80\x01", `{"id":8193}`
	framed := func() *kgo.Record { return kgo.KeyStringRecord(key, value) }
	c, d := newTopicCluster(t, framed(), framed()), replayDir{t, t.TempDir()}
	registry := listRegistry(t, registered{Subject: "u-key", Schema: `{"type":"record","name":"K","fields":[{"name":"id","type":"long"}]}`})
	c.expect(d.capture()+registry+" --mask value.id", plan.ExitConfig, "key.id of topic t repeats")
	c.expect(d.capture()+registry+" --mask value.id --mask key.id", plan.ExitConfig, doubt)
	c.expect(d.capture()+registry+" --mask value.id --mask key.id --read-as t:key=schema", plan.ExitPass, "unmasked in topic t: nothing")

	// Integers do not hide a copy, whether they use up the lookups or have the same ID.
	after := func(integers ...string) topicCluster {
		var records []*kgo.Record
		for _, integer := range integers {
			records = append(records, kgo.KeyStringRecord(integer, `{"id":1}`))
		}
		return newTopicCluster(t, append(records, framed())...)
	}
	after(wideIntegers(0)...).expect(d.capture()+registry+" --mask value.id", plan.ExitConfig, "a masked number in 1 of 21 records")
	mixed := after(slices.Repeat([]string{key[:5] + "\x00\x00\x87"}, 3)...)
	mixed.expect(d.capture()+registry+" --mask value.id", plan.ExitPass, "omits 1 of 4 records.*key.id has a copy")
	mixed.expect(d.capture()+registry, plan.ExitPass, doubt)
	stagingCluster(t, 1).expect(d.run(`replay("c", speed = "max", mask = ["value.id"])`)+registry, plan.ExitPass, "key.id has a copy")
}

func TestKeysWithASchemaAreTranslatedBesideIntegers(t *testing.T) {
	t.Parallel()
	const id1 = "\x00\x00\x00\x00\x01"
	const small, large, twelve, integer = id1 + "\x02", id1 + "\x82\x80\x01", id1 + "\x82\x80\x80\x80\x80\x80\x01", id1 + "\x00\x00\x87"
	const window = "\x00\x00\x01\x8b\xcf\xe5\x68\x00"
	for name, c := range map[string]struct {
		subject          string
		integers, framed []string
		// answer is the format without which the replay is refused.
		answer string
	}{
		"8 bytes in their own topic":      {"t-key", nil, avroLongs(200), "schema"},
		"other sizes in their own topic":  {"t-key", nil, []string{small, twelve}, ""},
		"8 bytes in a mirrored topic":     {"origin-key", nil, avroLongs(8), "schema"},
		"12 bytes in a mirrored topic":    {"origin-key", nil, []string{twelve}, ""},
		"several sizes":                   {"origin-key", nil, append(slices.Repeat([]string{large}, 120), small), "schema"},
		"an integer with the ID":          {"t-key", []string{integer}, []string{large, large}, "schema"},
		"after many with the ID":          {"Key", slices.Repeat([]string{integer}, 120), []string{small}, ""},
		"8 bytes after many of them":      {"Key", slices.Repeat([]string{integer}, 120), []string{large}, "schema"},
		"after many unknown IDs":          {"Key", wideIntegers(0), []string{small}, "binary"},
		"8 bytes after huge integers":     {"t-key", wideIntegers(1), []string{large}, "schema"},
		"beside a windowed key":           {"t-key", []string{integer + window}, []string{small, small}, ""},
		"beside a truncated key":          {"t-key", []string{id1 + "\x02\x02\x02"}, slices.Repeat([]string{small}, 10), ""},
		"beside one integer that decodes": {"t-key", []string{large}, []string{small}, "binary"},
		"beside integers that decode":     {"t-key", []string{large, integer}, []string{small}, "binary"},
		"beside integers without an ID":   {"Key", []string{id1[:4] + "\x00\x00\x00\x07"}, []string{small}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			staging, d := stagingCluster(t, 1), replayDir{t, t.TempDir()}
			source := listRegistry(t, registered{Subject: c.subject, Schema: `"long"`})
			newTopicCluster(t, keyed(slices.Concat(c.integers, c.framed)...)...).expect(d.capture()+source, plan.ExitPass, "")

			replay := d.run(`replay("c", speed = "max")`) + listRegistry(t, avroRecord("other", "O")) + " --register-schemas"
			if c.answer != "" {
				staging.expect(replay, plan.ExitConfig, doubt)
				replay += " --read-as t:key=" + c.answer
			}
			staging.expect(replay, plan.ExitPass, "")
			staging.expectKeys(c.integers, c.framed)
		})
	}
}

// The schema decodes all data, and has the topic's subject.
func TestSeveralIntegersAreDoubtfulDespiteAllEvidence(t *testing.T) {
	t.Parallel()
	// As integers, that is a Long and a window's start.
	const several, other = "\x00\x00\x00\x00\x01\x14\x00\x07\x00\x00\x01\x8b\xcf\xe5\x68\x00", "\x00\x00\x00\x00\x01\x02a"
	for part, records := range map[string][]*kgo.Record{
		"key": keyed(several, other), "value": {kgo.StringRecord(several), kgo.StringRecord(other)},
	} {
		source := listRegistry(t, registered{Subject: "t-" + part, Schema: `"bytes"`})
		newTopicCluster(t, records...).expect(replayDir{t, t.TempDir()}.capture()+source, plan.ExitPass, "--read-as t:"+part+"=schema")
	}
}

func TestARefusalNamesAllDoubts(t *testing.T) {
	t.Parallel()
	long, d := avroLongs(1)[0], replayDir{t, t.TempDir()}
	source := listRegistry(t, registered{Subject: "t-key", Schema: `"long"`}, avroRecord("a-key", "K", "name"))
	c := newTopicCluster(t, kgo.KeyStringRecord(long, long))
	c.addTopic("u", keyed(long)...)
	c.addTopic("a", keyed(string(avroData(2, "text")))...)
	const keys, all = " --read-as t:key=FORMAT --read-as u:key=FORMAT", " --read-as t:key=FORMAT --read-as t:value=FORMAT --read-as u:key=FORMAT"
	answers := strings.ReplaceAll(all, "FORMAT", "schema")
	c.expect(d.capture()+" u --mask key", plan.ExitConfig, "pass"+keys+";")
	c.expect(d.capture()+" u --mask key"+source, plan.ExitConfig, "pass"+keys+";")
	c.expect(d.capture()+" u a"+source, plan.ExitPass, "pass"+all+";")

	staging, registry := stagingCluster(t, 1), listRegistry(t, avroRecord("other", "O"))
	target := registry + " --register-schemas"
	staging.expect(d.run(`replay("c", mask = ["key"])`)+target, plan.ExitScript, "pass"+keys+";")
	replay := d.run(`replay("c", speed = "max")`)
	staging.expect(replay+target, plan.ExitConfig, "nothing was sent: .*pass"+all+";")
	// Topic a comes first and has no doubt, but the refused run has not registered its schema.
	staging.expect(replay+registry+answers, plan.ExitConfig, "not found under subject a-key")
	staging.expect(replay+source+" --register-schemas", plan.ExitConfig, "nothing was sent: .*pass"+all+";")
	staging.expect(replay+target+all, plan.ExitConfig, "write TOPIC:key=binary")
	staging.expect(replay+target+answers, plan.ExitPass, "")
	if got := staging.records(); len(got) != 1 || string(got[0].Value) != long[:4]+"\x03"+long[5:] || string(got[0].Key) != long[:4]+"\x04"+long[5:] {
		t.Errorf("got %+v, want the value with schema ID 3 and the key with 4", got)
	}

	// These keys have too many IDs to look up.
	c = newTopicCluster(t, keyed(wideIntegers(0)...)...)
	c.addTopic("u", keyed(wideIntegers(0)...)...)
	c.expect(d.capture()+" u"+source, plan.ExitPass, "pass"+keys+";")
	stagingCluster(t, 1).expect(replay+target, plan.ExitConfig, "nothing was sent, because .*pass"+keys+";")
}

func (c topicCluster) addTopic(name string, records ...*kgo.Record) {
	client := c.client(kgo.DefaultProduceTopic(name))
	_, err := kadm.NewClient(client).CreateTopic(c.t.Context(), 1, 1, nil, name)
	if err := errors.Join(err, client.ProduceSync(c.t.Context(), records...).FirstErr()); err != nil {
		c.t.Fatal(err)
	}
}

func TestAFailingRegistryIsNoDoubt(t *testing.T) {
	t.Parallel()
	d, source := replayDir{t, t.TempDir()}, listRegistry(t, registered{Subject: "t-key", Schema: `"long"`})
	newTopicCluster(t, keyed(avroLongs(1)...)...).expect(d.capture()+source, plan.ExitPass, doubt)
	denying := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
	defer denying.Close()
	stagingCluster(t, 1).expect(d.run(`replay("c")`)+" --schema-registry "+denying.URL, plan.ExitConfig, "nothing was sent: .*401")
}

func TestARareUnknownIDIsRefusedBesideADoubtfulSchema(t *testing.T) {
	t.Parallel()
	d, source := replayDir{t, t.TempDir()}, listRegistry(t, registered{Subject: "t-key", Schema: `"long"`})
	newTopicCluster(t, keyed(append(avroLongs(200), string(avroData(7, "a")))...)...).expect(d.capture()+source, plan.ExitPass, doubt)
	stagingCluster(t, 1).expect(d.run(`replay("c")`)+source, plan.ExitConfig, "lacks or denies the schema IDs of 1 of 201 keys")
}

func TestAFormatThatTheKeysContradictIsReported(t *testing.T) {
	t.Parallel()
	const integer, warning = "\x00\x00\x00\x00\x01\x00\x00\x87", "warning: despite --read-as t:key=schema, no schema decodes 2 keys"
	source := listRegistry(t, registered{Subject: "t-key", Schema: `"long"`}) + " --read-as t:key=schema"
	c, d := newTopicCluster(t, keyed(integer, integer, avroLongs(1)[0])...), replayDir{t, t.TempDir()}
	c.expect(d.capture()+source, plan.ExitPass, warning)
	stagingCluster(t, 1).expect(d.run(`replay("c", speed = "max")`)+source, plan.ExitPass, warning)
}

func TestIntegersBesideKeysWithASchemaAreMaskedOnlyOnRequest(t *testing.T) {
	t.Parallel()
	source := listRegistry(t, registered{Subject: "t-key", Schema: `"long"`})
	c, d := newTopicCluster(t, keyed("\x00\x00\x00\x00\x00\x00\x00\x07", "\x00\x00\x00\x00\x01\x02")...), replayDir{t, t.TempDir()}
	c.expect(d.capture()+source+" --mask key", plan.ExitConfig, doubt)
	c.expect(d.capture()+source+" --mask key --read-as t:key=binary", plan.ExitPass, "warning: despite --read-as t:key=binary, some keys have a schema")
}

func TestAFormatLeavesTheOtherPartAsItWasJudged(t *testing.T) {
	t.Parallel()
	var records []*kgo.Record
	for i, value := range avroLongs(100) {
		records = append(records, kgo.KeySliceRecord(binary.BigEndian.AppendUint64(nil, uint64(i)), []byte(value)))
	}
	d, source := replayDir{t, t.TempDir()}, listRegistry(t, registered{Subject: "t-value", Schema: `"long"`})
	// The pseudonyms of the keys begin like many IDs.
	newTopicCluster(t, records...).expect(d.capture()+source+" --mask key", plan.ExitPass, "t:value=schema")
	stagingCluster(t, 1).expect(d.run(`replay("c", speed = "max")`)+listRegistry(t)+" --register-schemas --read-as t:value=schema", plan.ExitPass, "")
}

func TestRareUnknownIDsAreReportedBesideTheSchemasOfTheOtherPart(t *testing.T) {
	t.Parallel()
	records := keyed(append(slices.Repeat([]string{"k"}, 200), string(avroData(7, "a")))...)
	for _, r := range records {
		r.Value = avroData(1, "text")
	}
	d, registry := replayDir{t, t.TempDir()}, listRegistry(t, avroRecord("t-value", "U", "name"))
	newTopicCluster(t, records...).expect(d.capture()+registry, plan.ExitPass, "")
	stagingCluster(t, 1).expect(d.run(`replay("c", speed = "max")`)+registry, plan.ExitPass, `no\s+schemas\s+of\s+the\s+keys`)

	newTopicCluster(t, keyed(append(slices.Repeat([]string{"k"}, 200), string(avroData(7, "ab")))...)...).expect(d.capture()+registry, plan.ExitPass, doubt)
	stagingCluster(t, 1).expect(d.run(`replay("c")`)+registry, plan.ExitConfig, doubt)
}

// Release 0.9 stored each schema that decoded its samples, and no judgment of it.
func TestTheSchemasOfAnOldCaptureAreJudgedAtTheReplay(t *testing.T) {
	t.Parallel()
	const small, integer = "\x00\x00\x00\x00\x01\x02", "\x00\x00\x00\x00\x01\x00\x00\x87"
	strided := func(stride uint64) (keys []string) {
		for i := range uint64(100) {
			keys = append(keys, string(binary.BigEndian.AppendUint64(nil, 0x01818001+stride*i)))
		}
		return keys
	}
	for name, c := range map[string]struct {
		subject          string
		integers, framed []string
		answer           string
	}{
		"integers that decode": {"u-key", avroLongs(20), nil, "binary"},
		"a stale subject":      {"t-key", append(avroLongs(20), integer), nil, "binary"},
		"both":                 {"t-key", append(avroLongs(1), integer), []string{small}, "binary"},
		"every 256th integer":  {"t-key", strided(256), nil, "binary"},
		"every 65,536th":       {"t-key", strided(65_536), nil, "binary"},
		"8 bytes":              {"t-key", nil, avroLongs(20), "schema"},
		"a mirrored topic":     {"u-key", nil, []string{small}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			stored := capture.Schema{ID: avroData(1), Inline: true, Subjects: map[string]int{c.subject: 1}, Definition: registered{Schema: `"long"`}}
			staging, d := stagingCluster(t, 1), replayDir{t, t.TempDir()}
			d.writeCapture(capture.Metadata{Registry: true, Schemas: []capture.Schema{stored}}, slices.Concat(c.integers, c.framed))

			replay := d.run(`replay("c", speed = "max")`) + listRegistry(t, avroRecord("other", "O")) + " --register-schemas"
			if c.answer != "" {
				staging.expect(replay, plan.ExitConfig, doubt)
				replay += " --read-as t:key=" + c.answer
			}
			staging.expect(replay, plan.ExitPass, "")
			staging.expectKeys(c.integers, c.framed)
		})
	}
}

func TestAReplacedKeyKeepsItsSchemaForItsMask(t *testing.T) {
	t.Parallel()
	registry := listRegistry(t, registered{Subject: "u-key", Schema: `{"type":"record","name":"K","fields":[{"name":"id","type":"long"}]}`})
	c, d := newTopicCluster(t, keyed(avroLongs(3)...)...), replayDir{t, t.TempDir()}
	c.expect(d.capture()+registry, plan.ExitPass, doubt)
	replay := d.run(`replay("c", speed = "max", key = gen.uuid(), mask = ["key.id"])`)
	stagingCluster(t, 1).expect(replay+registry+" --read-as t:key=schema", plan.ExitPass, "")
}

// writeCapture writes the capture "c", whose topic t has the given keys.
func (d replayDir) writeCapture(m capture.Metadata, keys []string) {
	var file strings.Builder
	w, err := capture.NewWriter(&file, capture.Source{ClusterID: "production", Partitions: map[string]int32{"t": 1}})
	if err != nil {
		d.t.Fatal(err)
	}
	for i, key := range keys {
		err = errors.Join(err, w.Write(&capture.Record{Topic: []byte("t"), Offset: int64(i), Timestamp: 1, Key: []byte(key), Value: []byte("v")}))
	}
	if err := errors.Join(err, w.Close(map[string]capture.Metadata{"t": m})); err != nil {
		d.t.Fatal(err)
	}
	d.write("c", file.String())
}

// expectKeys checks that the topic has the integers unchanged, and then the framed keys with schema ID 2.
func (c topicCluster) expectKeys(integers, framed []string) {
	c.t.Helper()
	want := slices.Clone(integers)
	for _, key := range framed {
		want = append(want, key[:4]+"\x02"+key[5:])
	}
	if got := c.records(); !slices.EqualFunc(got, want, func(r *kgo.Record, key string) bool { return string(r.Key) == key }) {
		c.t.Errorf("got %+v, want the keys %q", got, want)
	}
}

func TestDeclaringIntegersDoesNotExcuseOtherUnknownIDs(t *testing.T) {
	t.Parallel()
	c, d := newTopicCluster(t, keyed(string(avroData(7, "a")), avroLongs(1)[0])...), replayDir{t, t.TempDir()}
	const asBinary, refusal = " --read-as t:key=binary", "lacks or denies the schema IDs of 1 of 2 keys"
	for _, flags := range [][2]string{{asBinary, ""}, {"", asBinary}} {
		c.expect(d.capture()+listRegistry(t)+flags[0], plan.ExitPass, refusal)
		stagingCluster(t, 1).expect(d.run(`replay("c")`)+listRegistry(t)+flags[1], plan.ExitConfig, refusal+"[^;]*; or pass --skip")
	}
	c.expect(d.capture(), plan.ExitPass, "")
	stagingCluster(t, 1).expect(d.run(`replay("c", speed = "max")`)+asBinary, plan.ExitPass, `IDs\s+of\s+topic\s+t\s+were\s+not\s+checked`)
}

// The guide's example has such a value.
func TestAShortValueThatEndsWithAnEmptyFieldIsNotDoubtful(t *testing.T) {
	t.Parallel()
	source := listRegistry(t, avroRecord("t-value", "User", "email", "city"))
	c := newTopicCluster(t, kgo.SliceRecord(avroData(1, "ada@shop.test", "")))
	c.expect(replayDir{t, t.TempDir()}.capture()+source+" --mask value.email", plan.ExitPass, "")
}

func TestShortValuesThatResembleIntegersAreMaskedByTheirDeclaredFormat(t *testing.T) {
	t.Parallel()
	short, corrupt := avroData(1, "in", "", "ok"), make([]byte, 12)
	source := listRegistry(t, avroRecord("Login", "Login", "kind", "note", "result"), avroRecord("Signup", "Signup", "email"))
	c := newTopicCluster(t, kgo.SliceRecord(short), kgo.SliceRecord(avroData(2, "ada@real.test")), kgo.SliceRecord(corrupt))
	masked := replayDir{t, t.TempDir()}.capture() + source + " --mask value.email? --skip-unmaskable"
	c.expect(masked, plan.ExitConfig, "--read-as t:value=schema")
	c.expect(masked+" --read-as t:value=schema", plan.ExitPass, "omits 1 of 3 records")
}

func TestADeclaredFormatIsHonouredOrRefused(t *testing.T) {
	t.Parallel()
	const key, replay = "\x00\x00\x00\x00\x01\x82\x80\x01", `replay("c", speed = "max")`
	source, target := listRegistry(t, registered{Subject: "t-key", Schema: `"long"`}), listRegistry(t, avroRecord("other", "O"))+" --register-schemas"
	c, staging, d := newTopicCluster(t, keyed(key)...), stagingCluster(t, 1), replayDir{t, t.TempDir()}
	c.expect(d.capture()+source+" --read-as key=binary", plan.ExitConfig, "write TOPIC:key=binary")
	c.expect(d.capture()+source+" --read-as t:key=binary --read-as t:key=schema", plan.ExitConfig, "pass only one")
	c.expect(d.capture()+source+" --read-as u:key=binary", plan.ExitConfig, "not the name of a captured topic")

	// The key decodes with the schema of the topic's own subject.
	c.expect(d.capture()+source, plan.ExitPass, "1 schema")
	staging.expect(d.run(replay)+target+" --read-as t:key=binary", plan.ExitPass, "")
	c.expect(d.capture()+source+" --read-as t:key=binary", plan.ExitPass, "")
	staging.expect(d.run(replay)+target, plan.ExitPass, "")
	staging.expect(d.run(replay)+target+" --read-as t:key=schema", plan.ExitScript, "was made with --read-as t:key=binary")
	if got := staging.records(); len(got) != 2 || string(got[0].Key) != key || string(got[1].Key) != key {
		t.Errorf("got %+v", got)
	}
}

func TestIDsThatWereNotLookedUpStayOnTheirCluster(t *testing.T) {
	t.Parallel()
	const replay = `replay("c", to = "u", speed = "max")`
	source, target := listRegistry(t, registered{Subject: "Key", Schema: `"long"`}), listRegistry(t)+" --register-schemas"
	c := newTopicCluster(t, keyed(append(wideIntegers(0), "\x00\x00\x00\x00\x01\x82\x80\x01")...)...)
	staging, d := stagingCluster(t, 1), replayDir{t, t.TempDir()}
	c.expect(d.capture()+source, plan.ExitPass, doubt)
	c.expect(d.run(replay)+source, plan.ExitPass, "")
	staging.expect(d.run(replay), plan.ExitConfig, "nothing was sent, because "+doubt)
	staging.expect(d.run(replay)+target, plan.ExitConfig, "nothing was sent, because "+doubt)
	staging.expect(d.run(replay)+target+" --read-as t:key=schema", plan.ExitConfig, "lacks or cannot decode some IDs of the keys")
}

func TestEightBytesWithoutAKnownSchemaAreNotTakenForIntegers(t *testing.T) {
	t.Parallel()
	const encoded, integer, small = "\x00\x00\x00\x00\x02\x82\x80\x01", "\x00\x00\x00\x00\x02\x82\x80\x81", "\x00\x00\x00\x00\x00\x00\x00"
	const replay = `replay("c", speed = "max")`
	lacking := listRegistry(t, avroRecord("other", "O"))
	foreign := listRegistry(t, avroRecord("other", "O"), registered{Subject: "u-key", Schema: `"long"`})
	d := replayDir{t, t.TempDir()}

	// Neither a stray record nor small integers make integers of the others.
	c := newTopicCluster(t, keyed(append(slices.Repeat([]string{encoded}, 10), integer, "test-key", small+"\x81", small+"\x82")...)...)
	c.expect(d.capture()+" --mask key", plan.ExitConfig, doubt)
	c.expect(d.capture()+" --mask key --read-as t:key=schema", plan.ExitConfig, "the schema of the key is unknown")
	c.expect(d.capture()+" --mask key --read-as t:key=binary", plan.ExitPass, "")
	c.expect(d.capture(), plan.ExitPass, "")
	stagingCluster(t, 1).expect(d.run(replay)+lacking, plan.ExitConfig, "nothing was sent, because "+doubt)
	c.expect(d.run(`replay("c", to = "u", speed = "max")`)+lacking, plan.ExitPass, "")
	stagingCluster(t, 1).expect(d.run(replay)+foreign, plan.ExitConfig, "belongs to another topic")
	stagingCluster(t, 1).expect(d.run(replay), plan.ExitPass, `schema\s+IDs\s+of\s+topic\s+t\s+were\s+not\s+checked`)

	c = newTopicCluster(t, kgo.KeyStringRecord(encoded, `{"id":1}`), kgo.KeyStringRecord("k", `{"id":8193}`))
	c.expect(d.capture()+" --mask value.id", plan.ExitConfig, "a masked number in 1 of 2 records.*"+doubt)
	c.expect(d.capture()+" --mask value.id --read-as t:key=schema", plan.ExitConfig, "1 binary key that masking cannot decode")
	c.expect(d.capture()+" --mask value.id --read-as t:key=binary", plan.ExitPass, "")

	// Integers can outnumber the keys with a schema.
	const unchecked = `(?s)IDs.*were\s+not\s+checked`
	c = newTopicCluster(t, keyed(append(slices.Repeat([]string{small + "\x01"}, 600), encoded, integer, integer)...)...)
	c.expect(d.capture()+" --mask key", plan.ExitConfig, doubt)
	c.expect(d.capture(), plan.ExitPass, "")
	stagingCluster(t, 1).expect(d.run(replay)+foreign, plan.ExitPass, unchecked+`.*--read-as\s+t:key=binary`)
	quiet := func(args, flags string) {
		t.Helper()
		out := stagingCluster(t, 1).expect(d.run(args)+flags, plan.ExitPass, "")
		if regexp.MustCompile(unchecked).MatchString(out) {
			t.Errorf("%s%s warns:\n%s", args, flags, out)
		}
	}
	quiet(replay, " --read-as t:key=binary")
	c.expect(d.capture()+lacking, plan.ExitPass, "")
	quiet(replay, "")

	// The pseudonyms of small integers begin like many IDs.
	var keys []string
	for i := range byte(100) {
		keys = append(keys, small+string([]byte{i}))
	}
	c = newTopicCluster(t, keyed(keys...)...)
	c.expect(d.capture()+foreign+" --mask key", plan.ExitPass, "")
	quiet(replay, lacking)
	c.expect(d.capture()+" --mask key", plan.ExitPass, "")
	quiet(replay, "")
	c.expect(d.capture(), plan.ExitPass, "")
	quiet(`replay("c", speed = "max", mask = ["key"])`, "")
}

func TestWindowedKeysArePassedOnOnlyOnRequestIfNumbersAreMasked(t *testing.T) {
	t.Parallel()
	const id1, window = "\x00\x00\x00\x00\x01\x00", "\x00\x00\x01\x8b\xcf\xe5\x68\x00"
	const value, refusal = `{"id":16777217,"name":"Adaline"}`, `2 binary keys that masking cannot decode.* "value.id".*"t:key.\(undecodable\)"`
	records := func() []*kgo.Record {
		return []*kgo.Record{kgo.KeyStringRecord(id1+"\x00\x01"+window, value), kgo.KeyStringRecord(id1+"\x00\x02"+window, value)}
	}
	c := newTopicCluster(t, records()...)
	registry := listRegistry(t, registered{Subject: "u-value", Type: "PROTOBUF", Schema: `syntax = "proto3"; message M { string a = 1; }`})
	d := replayDir{t, t.TempDir()}
	c.expect(d.capture()+registry+" --mask value.id", plan.ExitConfig, refusal+".*no file was written")
	c.expect(d.capture()+registry+" --mask value.id --allow-copies t:key.(undecodable)", plan.ExitPass, "unmasked in topic t: key, value.name")
	c.expect(d.capture()+registry+" --mask value.name", plan.ExitPass, "unmasked in topic t: key, value.id")
	stagingCluster(t, 1).expect(d.run(`replay("c", mask = ["value.id"])`)+registry, plan.ExitScript, refusal)
	c.expect(d.capture()+registry+" --mask key", plan.ExitConfig, "--read-as t:key=binary")
	c.expect(d.capture()+registry+" --mask key --mask value.id --read-as t:key=binary", plan.ExitPass, "unmasked in topic t: value.name")

	// Keys that decode need only their format.
	decodable := listRegistry(t, registered{Subject: "t-key", Schema: `{"type":"fixed","name":"F","size":11}`})
	c.expect(d.capture()+decodable+" --mask value.id", plan.ExitConfig, doubt)
	c.expect(d.capture()+decodable+" --mask value.id --read-as t:key=schema", plan.ExitPass, "")

	// The other keys do not excuse a message that has room for a copy.
	mixed := newTopicCluster(t, append(records(), kgo.KeyStringRecord(id1+"\x2a\x08Adaline0", value))...)
	mixed.expect(d.capture()+registry+" --mask value.name", plan.ExitConfig, `unknown field 5.* is not personal, and the key has that schema or none.*"t:key.\(undeclared\)"`)
}
