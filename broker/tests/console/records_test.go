package console

import (
	"bytes"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	recordLink = regexp.MustCompile(`<td class="num offset"><a href="[^"]*/records/(\d+/\d+)"`)
	moreLink   = regexp.MustCompile(`id="more"[^>]* href="([^"]*)"`)
	followLink = regexp.MustCompile(`data-follow="([^"]*)"`)
)

// recordsOf returns the listed records, as PARTITION/OFFSET.
func recordsOf(p harness.WebPage) (all []string) {
	for _, m := range recordLink.FindAllStringSubmatch(p.HTML, -1) {
		all = append(all, m[1])
	}
	return all
}

// searchTopic follows a search to its end, and returns its matches and its last page. No earlier page may claim that there
// are none (W9).
func searchTopic(v *harness.Visitor, url string) (found []string, last harness.WebPage) {
	v.T.Helper()
	testenv.Eventually(v.T, "the end of the search", func() bool {
		last = v.Get(url).Want(http.StatusOK)
		found, url = append(found, recordsOf(last)...), last.Link(moreLink)
		if url != "" && strings.Contains(last.Text(), "No matches") {
			v.T.Errorf("an unfinished search says: %s", last.Text())
		}
		return url == ""
	})
	return found, last
}

func wantFound(v *harness.Visitor, url string, want ...string) harness.WebPage {
	v.T.Helper()
	found, last := searchTopic(v, url)
	if !slices.Equal(found, want) {
		v.T.Errorf("%s finds %v, want %v", url, found, want)
	}
	return last
}

// openTransaction returns a producer whose transaction has one record and is still open.
func openTransaction(b *harness.Broker, id, topic, value string) *kgo.Client {
	b.T.Helper()
	c := b.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	if err := c.BeginTransaction(); err != nil {
		b.T.Fatal(err)
	}
	harness.ProduceRecords(b.T, c, &kgo.Record{Topic: topic, Value: []byte(value)})
	return c
}

func TestConsoleRecords(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t, "transaction.state.log.num.partitions=1")
	b.SeedTopic("orders", `{"id":9223372036854775806}`, `{"id":9223372036854775807}`, "\x00\x01binary")
	const orders = "/console/topics/orders"
	v := b.Visitor()

	// 64-bit integers survive search, display and the way to the produce form.
	wantFound(v, orders+"?"+harness.WebQuery("q", ".id=9223372036854775807"), "0/1").Want(200, "9223372036854775807", "1 match",
		"3 offsets in 1 partition")
	record := v.Get(orders+"/records/0/1").Want(200, `"id" : 9223372036854775807`)
	v.Get(record.Link(regexp.MustCompile(`href="([^"]*)">Copy to form`))).Want(200, `{"id":9223372036854775807}`)
	v.Get(orders+"/records/0/2").Want(200, "00 01 62 69")
	v.Get(orders+"/records/0/9223372036854775807").Want(404, "no record at or after offset 9223372036854775807")
	wantFound(v, orders+"?start=9223372036854775807", "0/2", "0/1", "0/0")
	wantFound(v, orders+"?start=1&order=oldest", "0/1", "0/2")
	wantFound(v, orders+"?start=-1h")
	wantFound(v, orders+"?start=-1h&order=oldest", "0/0", "0/1", "0/2")
	wantFound(v, orders+"?q=absent").Want(200, "No matches", "0 to 2")
	for query, want := range map[string]string{"q=.id": "needs a comparison", "start=soon": "Start at an offset", "partition=1": "no partition",
		"cursor=AA": "start the search again"} {
		v.Get(orders+"?"+query).Want(400, want, "Query syntax")
	}

	// Reads are read_committed by default, also while following.
	follow := v.Get(orders).Link(followLink)
	producer := openTransaction(b.Broker, "writer", "orders", "doubtful")
	wantFound(v, orders+"?q=doubtful")
	wantFound(v, orders+"?q=doubtful&uncommitted=on", "0/3")
	if err := producer.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	v.Shows(orders+"?uncommitted=on", "aborted doubtful")
	v.Get(orders+"/export?format=jsonl&uncommitted=on&q=doubtful").Want(200, `"aborted":true`)
	v.Get(orders+"/export?format=csv&uncommitted=on&q=doubtful").Want(200, "doubtful,,aborted")
	harness.ProduceRecords(t, b.Client(), &kgo.Record{Topic: "orders", Key: []byte("gone")})
	follow = wantFound(v, follow, "0/5").Want(200, "gone tombstone", "1 new record").Link(followLink)
	wantFound(v, follow)
	v.Get(orders+"/records/0/4").Want(200, "Offset 4 holds no record", "Offset 5")
	v.Get(orders + "/records/0/4/value").Want(404)

	if groups, err := b.Root.Groups(t.Context()); err != nil || len(groups) > 0 {
		t.Errorf("browsing has created groups (W10): %v, %v", groups, err)
	}

	// A position does not carry over to a new topic of the same name.
	if _, err := b.Admin().DeleteTopic(t.Context(), "orders"); err != nil {
		t.Fatal(err)
	}
	b.SeedTopic("orders", "new")
	v.Get(follow).Want(200, "deleted and created again")
}

// W12: a page of huge records stays small, and a download has every byte.
func TestConsoleLargeRecords(t *testing.T) {
	if testing.Short() {
		t.Skip("copies tens of megabytes")
	}
	t.Parallel()
	b := harness.StartWeb(t)
	b.SeedTopic("large")
	value := bytes.Repeat([]byte(`"`), 10<<20) // each takes five bytes in HTML
	c := b.Client(kgo.ProducerBatchMaxBytes(16<<20), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
	for range testenv.Size(2, 50) {
		harness.ProduceRecords(t, c, &kgo.Record{Topic: "large", Value: value})
	}
	for range 50 {
		harness.ProduceRecords(t, c, &kgo.Record{Topic: "large", Key: value[:4096], Value: value[:4096]})
	}
	v := b.Visitor()
	if p := v.Get("/console/topics/large?order=oldest").Want(200); len(p.HTML) > 150_000 || len(recordsOf(p)) == 0 {
		t.Errorf("a page of %d records has %d bytes", len(recordsOf(p)), len(p.HTML))
	}
	if p := v.Get("/console/topics/large/records/0/0").Want(200, "The download has all 10.5 MB"); len(p.HTML) > 6*256<<10 {
		t.Errorf("the record's page has %d bytes", len(p.HTML))
	}
	for range 3 { // more than may run at once
		p := v.Get("/console/topics/large/records/0/0/value")
		if p.HTML != string(value) || p.Header.Get("Content-Type") != "application/octet-stream" ||
			p.Header.Get("Content-Disposition") != `attachment; filename="large-0-0.value.bin"` {
			t.Errorf("%d bytes with %v", len(p.HTML), p.Header)
		}
	}
}

// W12: a search counts against its user's fetch quota, and no one else's.
func TestConsoleSearchQuota(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	b.SeedTopic("logs")
	c := b.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 3 {
		harness.ProduceRecords(t, c, &kgo.Record{Topic: "logs", Value: make([]byte, 100_000)})
	}
	if _, err := b.Root.AlterQuotas(t.Context(), admin.Entity{"user": "slow"}, map[string]float64{"consumer_byte_rate": 10}, nil, false); err != nil {
		t.Fatal(err)
	}
	v := b.Login("slow", "allow read topic logs")
	p := v.Get("/console/topics/logs?q=absent&order=oldest").Want(200, "0 matches so far", "Searched 1 of 3 offsets", "quota delays")
	v.Get(p.Link(moreLink)).Want(200, "Searched 1 of 3 offsets", "quota delays")
	wantFound(b.Visitor(), "/console/topics/logs?q=absent").Want(200, "No matches")
}

// W1: records are decoded with the schemas that the reader may read, and only with those.
func TestConsoleDecodesRecords(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	b.Registry().Want("POST /subjects/billing-value/versions",
		harness.SchemaBody(`{"type":"record","name":"Invoice","fields":[{"name":"cents","type":"long"}]}`), 0, `"id":1`)
	b.SeedTopic("copies")
	harness.ProduceRecords(t, b.Client(),
		&kgo.Record{Topic: "copies", Key: []byte("\x00\x00\x00\x00\x09\x00\x00\x07"), // a long, not a schema ID
			Value: []byte("\x00\x00\x00\x00\x01\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01")},
		&kgo.Record{Topic: "copies", Value: []byte("\x00\x00\x00\x00\x01\x02")},
		&kgo.Record{Topic: "copies", Key: []byte{9}, Value: []byte{5}, Headers: []kgo.RecordHeader{
			{Key: "__key_schema_id", Value: harness.FrameWithSchemaID(1)}, {Key: "__value_schema_id", Value: harness.FrameWithSchemaID(1)}}})
	const url = "/console/topics/copies?q=.cents%3E1"
	reader := b.Login("reader", "allow read topic copies", "allow describe topic billing")
	testenv.Eventually(t, "a search that decodes everything", func() bool { // on a busy machine, the registry may time out
		return !strings.Contains(reader.Get(url).Text(), "could not be decoded")
	})
	wantFound(reader, url, "0/0").Want(200, `avro #1 {"cents":9223372036854775807}`)
	for _, query := range []string{".cents%3D-3", "/cents.:-3/", "/cents.:-5/"} { // the IDs are in headers
		wantFound(reader, "/console/topics/copies?q="+query, "0/2").Want(200, `avro #1 {"cents":-3}`)
	}
	reader.Get("/console/topics/copies/records/0/2").Want(200, "cents", "-3", "-5")
	outsider := b.Login("outsider", "allow read topic copies")
	wantFound(outsider, url).Want(200, "could not be decoded")
	if p := outsider.Get("/console/topics/copies/records/0/0").Want(200, "00 00 00 00 01 fe"); strings.Contains(p.HTML, "cents") {
		t.Error(p.Text())
	}
}

func TestConsoleSearchesTieredRecords(t *testing.T) {
	t.Parallel()
	b := harness.StartTiered(t, harness.MemDir(t), harness.FaultyDir(t), harness.AnyWeb)
	b.RemoteTopic("t", 100)
	v := b.Visitor()
	wantFound(v, "/console/topics/t?q=/^7.?1$/", "0/71").Want(200, "100 offsets")
	if found, _ := searchTopic(v, "/console/topics/t?order=oldest"); len(found) != 100 {
		t.Errorf("found %v", found)
	}
}

// W2, W9: a search continues on another broker and across a leader change, and says which partitions it lacks.
func TestConsoleSearchInCluster(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, harness.MemDir, harness.AnyWeb, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found=true")
	c.Settings[2] = append(c.Settings[2], "console.enable=false")
	c.StartAll()
	root, v := harness.Connect(t, c.Brokers[0].Endpoint), c.Brokers[0].Visitor()
	if _, err := root.CreateTopics(t.Context(), admin.NewTopic{Partitions: 3, Replication: 3}, "t"); err != nil {
		t.Fatal(err)
	}
	var want []string
	producer := c.Client(harness.ManualPartitions)
	for p := range int32(3) {
		harness.ProduceNumbered(t, producer, "t", p, 0, 40)
		for offset := range 40 {
			want = append(want, fmt.Sprintf("%d/%d", p, offset))
		}
	}
	v.Shows("/console/topics/t?q=absent", "0 matches so far", "is not searched yet: broker 3: it has console.enable=false")
	v.Shows("/console/clients", "lacks the data of broker 3")

	first := v.Shows("/console/topics/t", "50 records")
	c.Brokers[2].Stop()
	found, _ := searchTopic(c.Brokers[1].Visitor(), first.Link(moreLink))
	if found = append(found, recordsOf(first)...); !slices.Equal(slices.Sorted(slices.Values(found)), slices.Sorted(slices.Values(want))) {
		t.Errorf("found %v", found)
	}
	wantFound(v, "/console/topics/t?q=absent").Want(200, "No matches", "120 offsets in 3 partitions")

	if _, err := root.CreateACLs(t.Context(), []admin.ACL{{Principal: "User:*", Host: "*", Pattern: "LITERAL", Permission: "allow",
		Operation: "describe", Resource: "topic", Name: "t"}}); err != nil {
		t.Fatal(err)
	}
	for p := range 3 {
		v.Shows(fmt.Sprint("/console/topics/t?partition=", p), "this needs read on topic t").Want(403)
	}
	c.Brokers[1].WantLog("access denied", "principal=User:ANONYMOUS", "listener=web", "via_broker=1", "operation=read")
}
