package broker_test

import (
	"bytes"
	"fmt"
	"html"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	recordLink = regexp.MustCompile(`<td class="num offset"><a href="[^"]*/records/(\d+/\d+)"`)
	moreLink   = regexp.MustCompile(`id="more"[^>]* href="([^"]*)"`)
	followLink = regexp.MustCompile(`data-follow="([^"]*)"`)
)

// records returns the listed records, as PARTITION/OFFSET.
func (p webPage) records() (all []string) {
	for _, m := range recordLink.FindAllStringSubmatch(p.html, -1) {
		all = append(all, m[1])
	}
	return all
}

// link returns the URL that a pattern captures, or "".
func (p webPage) link(pattern *regexp.Regexp) string {
	if m := pattern.FindStringSubmatch(p.html); m != nil {
		return html.UnescapeString(m[1])
	}
	return ""
}

// search follows a search to its end, and returns its matches and its last page. No earlier page may claim that there
// are none (W9).
func (v *visitor) search(url string) (found []string, last webPage) {
	v.t.Helper()
	testenv.Eventually(v.t, "the end of the search", func() bool {
		last = v.get(url).want(http.StatusOK)
		found, url = append(found, last.records()...), last.link(moreLink)
		if url != "" && strings.Contains(last.text(), "No matches") {
			v.t.Errorf("an unfinished search says: %s", last.text())
		}
		return url == ""
	})
	return found, last
}

func (v *visitor) wantFound(url string, want ...string) webPage {
	v.t.Helper()
	found, last := v.search(url)
	if !slices.Equal(found, want) {
		v.t.Errorf("%s finds %v, want %v", url, found, want)
	}
	return last
}

// shows waits until a page has all the texts.
func (v *visitor) shows(path string, texts ...string) (p webPage) {
	v.t.Helper()
	defer func() {
		if v.t.Failed() {
			v.t.Logf("%s: %.3000s", path, p.text())
		}
	}()
	testenv.Eventually(v.t, fmt.Sprintf("%s shows %q", path, texts), func() bool {
		p = v.get(path)
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(p.text(), text) })
	})
	return p
}

func produceRecords(t testing.TB, c *kgo.Client, records ...*kgo.Record) {
	t.Helper()
	if err := c.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// openTransaction returns a producer whose transaction has one record and is still open.
func (b *inProcess) openTransaction(id, topic, value string) *kgo.Client {
	b.t.Helper()
	c := b.client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	if err := c.BeginTransaction(); err != nil {
		b.t.Fatal(err)
	}
	produceRecords(b.t, c, &kgo.Record{Topic: topic, Value: []byte(value)})
	return c
}

func TestConsoleRecords(t *testing.T) {
	t.Parallel()
	b := startWeb(t, "transaction.state.log.num.partitions=1")
	b.topic("orders", `{"id":9223372036854775806}`, `{"id":9223372036854775807}`, "\x00\x01binary")
	const orders = "/console/topics/orders"
	v := b.visitor()

	// 64-bit integers survive search, display and the way to the produce form.
	v.wantFound(orders+"?"+webQuery("q", ".id=9223372036854775807"), "0/1").want(200, "9223372036854775807", "1 match", "3 offsets in 1 partition")
	record := v.get(orders+"/records/0/1").want(200, `"id" : 9223372036854775807`)
	v.get(record.link(regexp.MustCompile(`href="([^"]*)">Copy to form`))).want(200, `{"id":9223372036854775807}`)
	v.get(orders+"/records/0/2").want(200, "00 01 62 69")
	v.get(orders+"/records/0/9223372036854775807").want(404, "no record at or after offset 9223372036854775807")
	v.wantFound(orders+"?start=9223372036854775807", "0/2", "0/1", "0/0")
	v.wantFound(orders+"?start=1&order=oldest", "0/1", "0/2")
	v.wantFound(orders + "?start=-1h")
	v.wantFound(orders+"?start=-1h&order=oldest", "0/0", "0/1", "0/2")
	v.wantFound(orders+"?q=absent").want(200, "No matches", "0 to 2")
	for query, want := range map[string]string{"q=.id": "needs a comparison", "start=soon": "Start at an offset", "partition=1": "no partition",
		"cursor=AA": "start the search again"} {
		v.get(orders+"?"+query).want(400, want, "Query syntax")
	}

	// Reads are read_committed by default, also while following.
	follow := v.get(orders).link(followLink)
	producer := b.openTransaction("writer", "orders", "doubtful")
	v.wantFound(orders + "?q=doubtful")
	v.wantFound(orders+"?q=doubtful&uncommitted=on", "0/3")
	if err := producer.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	v.shows(orders+"?uncommitted=on", "aborted doubtful")
	produceRecords(t, b.client(), &kgo.Record{Topic: "orders", Key: []byte("gone")})
	follow = v.wantFound(follow, "0/5").want(200, "gone tombstone", "1 new record").link(followLink)
	v.wantFound(follow)
	v.get(orders+"/records/0/4").want(200, "Offset 4 holds no record", "Offset 5")
	v.get(orders + "/records/0/4/value").want(404)

	if groups, err := b.root.Groups(t.Context()); err != nil || len(groups) > 0 {
		t.Errorf("browsing has created groups (W10): %v, %v", groups, err)
	}

	// A position does not carry over to a new topic of the same name.
	if _, err := b.admin().DeleteTopic(t.Context(), "orders"); err != nil {
		t.Fatal(err)
	}
	b.topic("orders", "new")
	v.get(follow).want(200, "deleted and created again")
}

// W12: a page of huge records stays small, and a download has every byte.
func TestConsoleLargeRecords(t *testing.T) {
	if testing.Short() {
		t.Skip("copies tens of megabytes")
	}
	t.Parallel()
	b := startWeb(t)
	b.topic("large")
	value := bytes.Repeat([]byte(`"`), 10<<20) // each takes five bytes in HTML
	c := b.client(kgo.ProducerBatchMaxBytes(16<<20), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
	for range testenv.Size(2, 50) {
		produceRecords(t, c, &kgo.Record{Topic: "large", Value: value})
	}
	for range 50 {
		produceRecords(t, c, &kgo.Record{Topic: "large", Key: value[:4096], Value: value[:4096]})
	}
	v := b.visitor()
	if p := v.get("/console/topics/large?order=oldest").want(200); len(p.html) > 150_000 || len(p.records()) == 0 {
		t.Errorf("a page of %d records has %d bytes", len(p.records()), len(p.html))
	}
	if p := v.get("/console/topics/large/records/0/0").want(200, "The download has all 10.5 MB"); len(p.html) > 6*256<<10 {
		t.Errorf("the record's page has %d bytes", len(p.html))
	}
	for range 3 { // more than may run at once
		p := v.get("/console/topics/large/records/0/0/value")
		if p.html != string(value) || p.Header.Get("Content-Type") != "application/octet-stream" ||
			p.Header.Get("Content-Disposition") != `attachment; filename="large-0-0.value.bin"` {
			t.Errorf("%d bytes with %v", len(p.html), p.Header)
		}
	}
}

// W12: a search counts against its user's fetch quota, and no one else's.
func TestConsoleSearchQuota(t *testing.T) {
	t.Parallel()
	b := startWeb(t)
	b.topic("logs")
	c := b.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 3 {
		produceRecords(t, c, &kgo.Record{Topic: "logs", Value: make([]byte, 100_000)})
	}
	if _, err := b.root.AlterQuotas(t.Context(), admin.Entity{"user": "slow"}, map[string]float64{"consumer_byte_rate": 10}, nil, false); err != nil {
		t.Fatal(err)
	}
	v := b.login("slow", "allow read topic logs")
	p := v.get("/console/topics/logs?q=absent&order=oldest").want(200, "0 matches so far", "Searched 1 of 3 offsets", "fetch quota delays")
	v.get(p.link(moreLink)).want(200, "Searched 1 of 3 offsets", "fetch quota delays")
	b.visitor().wantFound("/console/topics/logs?q=absent").want(200, "No matches")
}

// W1: records are decoded with the schemas that the reader may read, and only with those.
func TestConsoleDecodesRecords(t *testing.T) {
	t.Parallel()
	b := startWeb(t)
	b.registry().want("POST /subjects/billing-value/versions",
		schemaBody(`{"type":"record","name":"Invoice","fields":[{"name":"cents","type":"long"}]}`), 0, `"id":1`)
	b.topic("copies")
	produceRecords(t, b.client(),
		&kgo.Record{Topic: "copies", Key: []byte("\x00\x00\x00\x00\x09\x00\x00\x07"), // a long, not a schema ID
			Value: []byte("\x00\x00\x00\x00\x01\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01")},
		&kgo.Record{Topic: "copies", Value: []byte("\x00\x00\x00\x00\x01\x02")},
		&kgo.Record{Topic: "copies", Key: []byte{9}, Value: []byte{5}, Headers: []kgo.RecordHeader{
			{Key: "__key_schema_id", Value: framed(1)}, {Key: "__value_schema_id", Value: framed(1)}}})
	const url = "/console/topics/copies?q=.cents%3E1"
	reader := b.login("reader", "allow read topic copies", "allow describe topic billing")
	testenv.Eventually(t, "a search that decodes everything", func() bool { // on a busy machine, the registry may time out
		return !strings.Contains(reader.get(url).text(), "could not be decoded")
	})
	reader.wantFound(url, "0/0").want(200, `avro #1 {"cents":9223372036854775807}`)
	for _, query := range []string{".cents%3D-3", "/cents.:-3/", "/cents.:-5/"} { // the IDs are in headers
		reader.wantFound("/console/topics/copies?q="+query, "0/2").want(200, `avro #1 {"cents":-3}`)
	}
	reader.get("/console/topics/copies/records/0/2").want(200, "cents", "-3", "-5")
	outsider := b.login("outsider", "allow read topic copies")
	outsider.wantFound(url).want(200, "could not be decoded")
	if p := outsider.get("/console/topics/copies/records/0/0").want(200, "00 00 00 00 01 fe"); strings.Contains(p.html, "cents") {
		t.Error(p.text())
	}
}

func TestConsoleSearchesTieredRecords(t *testing.T) {
	t.Parallel()
	b := startTiered(t, memDir(t), faultyDir(t), anyWeb)
	b.remoteTopic("t", 100)
	v := b.visitor()
	v.wantFound("/console/topics/t?q=/^7.?1$/", "0/71").want(200, "100 offsets")
	if found, _ := v.search("/console/topics/t?order=oldest"); len(found) != 100 {
		t.Errorf("found %v", found)
	}
}

// W2, W9: a search continues on another broker and across a leader change, and says which partitions it lacks.
func TestConsoleSearchInCluster(t *testing.T) {
	t.Parallel()
	c := newCluster(t, memDir, anyWeb, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found=true")
	c.sets[2] = append(c.sets[2], "console.enable=false")
	c.startAll()
	root, v := connect(t, c.brokers[0].addr), c.brokers[0].visitor()
	if _, err := root.CreateTopics(t.Context(), admin.NewTopic{Partitions: 3, Replication: 3}, "t"); err != nil {
		t.Fatal(err)
	}
	var want []string
	producer := c.client(manualPartitions)
	for p := range int32(3) {
		produceNumbered(t, producer, "t", p, 0, 40)
		for offset := range 40 {
			want = append(want, fmt.Sprintf("%d/%d", p, offset))
		}
	}
	v.shows("/console/topics/t?q=absent", "0 matches so far", "is not searched yet: broker 3: it has console.enable=false")
	v.shows("/console/clients", "lacks the data of broker 3")

	first := v.shows("/console/topics/t", "50 records")
	c.brokers[2].stop()
	found, _ := c.brokers[1].visitor().search(first.link(moreLink))
	if found = append(found, first.records()...); !slices.Equal(slices.Sorted(slices.Values(found)), slices.Sorted(slices.Values(want))) {
		t.Errorf("found %v", found)
	}
	v.wantFound("/console/topics/t?q=absent").want(200, "No matches", "120 offsets in 3 partitions")

	if _, err := root.CreateACLs(t.Context(), []admin.ACL{{Principal: "User:*", Host: "*", Pattern: "LITERAL", Permission: "allow",
		Operation: "describe", Resource: "topic", Name: "t"}}); err != nil {
		t.Fatal(err)
	}
	for p := range 3 {
		v.shows(fmt.Sprint("/console/topics/t?partition=", p), "this needs read on topic t").want(403)
	}
	c.brokers[1].wantLog("access denied", "principal=User:ANONYMOUS", "listener=web", "via_broker=1", "operation=read")
}
