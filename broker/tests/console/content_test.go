package console

import (
	"encoding/csv"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kgo"
)

var copyLink = regexp.MustCompile(`href="([^"]*)">Copy to form`)

// commandOf returns the first command that a page offers.
func commandOf(p harness.WebPage) string {
	code := regexp.MustCompile(`(?s)<div class="command"><code>(.*?)</code>`).FindStringSubmatch(p.HTML)
	if code == nil {
		p.T.Fatalf("%s shows no command: %s", p.Request.URL, p.Text())
	}
	return html.UnescapeString(harness.HTMLTag.ReplaceAllString(code[1], ""))
}

// What a page shows can be searched, and produced again with the same bytes.
func TestConsoleRoundTrips(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	v := b.Visitor()
	register := func(subject, kind, text string) {
		v.Post(harness.FormURL("register-schema"), "subject", subject, "type", kind, "schema", text).Want(http.StatusSeeOther)
	}
	register("avro-key", "AVRO", `"string"`)
	register("avro-value", "AVRO", `{"type":"record","name":"O","fields":[{"name":"name","type":"string"}]}`)
	register("proto-value", "PROTOBUF", `syntax = "proto3"; message First {} message O { string name = 1; }`)
	register("json-value", "JSON", `{"type":"object"}`)
	const python = `{"name": "M\u00fcller"}`
	for topic, c := range map[string]struct {
		fields            []string
		key, value, flags string
	}{
		"avro":  {nil, "\x00\x00\x00\x00\x01\x084711", "\x00\x00\x00\x00\x02\x0eMüller", "--encode-key --encode"},
		"proto": {[]string{"schema", "proto-value O"}, "4711", "\x00\x00\x00\x00\x03\x02\x02\x0a\x07Müller", "--encode --message O"},
		"json":  {[]string{"value", `{"name": "Müller"}`}, "4711", "\x00\x00\x00\x00\x04" + `{"name":"Müller"}`, "--encode"},
		"plain": {[]string{"key-encoding", "int64"}, "\x00\x00\x00\x00\x00\x00\x12\x67", python, "--key-encoding int64"},
	} {
		b.SeedTopic(topic)
		page, form := "/console/topics/"+topic, harness.FormURL("produce", "topic", topic)
		fields := slices.Concat([]string{"key", "4711", "value", python}, c.fields)
		if command := commandOf(v.Get(form + "&" + harness.WebQuery(fields...))); !strings.Contains(command, c.flags) ||
			!strings.HasSuffix(command, " --bootstrap-server "+b.Endpoint) {
			t.Errorf("%s: %s", topic, command)
		}
		v.Post(form, fields...).Want(http.StatusSeeOther)
		copied, err := url.Parse(v.Get(page+"/records/0/0").Want(200, "Müller", "4711").Link(copyLink))
		if err != nil {
			t.Fatal(err)
		}
		v.With("Content-Type", "application/x-www-form-urlencoded").Send(http.MethodPost, form, copied.RawQuery).Want(http.StatusSeeOther)
		for _, at := range []string{"/records/0/0", "/records/0/1"} {
			if key, value := v.Get(page+at+"/key").HTML, v.Get(page+at+"/value").HTML; key != c.key || value != c.value {
				t.Errorf("%s%s has the key %q and the value %q", topic, at, key, value)
			}
		}
		found := wantFound(v, page+"?"+harness.WebQuery("q", `key:4711 Müller name=Müller "name": "Müller"`), "0/1",
			"0/0").Want(200, "the key is “4711”")
		if strings.Contains(commandOf(found), "--decode") == (topic == "plain") {
			t.Errorf("%s: %s", topic, commandOf(found))
		}
	}
	v.Post(harness.FormURL("produce", "topic", "avro"), "value", `{"name": 1}`).Want(400, "does not match version 1 of avro-value", "name")
	v.Post(harness.FormURL("produce", "topic", "json"), "value", `{`).Want(400, "invalid JSON")
	v.Post(harness.FormURL("produce", "topic", "plain"), "value", "{}", "encoding", "schema").Want(404, "plain-value")
	if command := commandOf(b.Login("a b", "allow read topic plain").Get("/console/topics/plain")); !strings.Contains(command,
		"--bootstrap-server "+b.Address("SASL_PLAINTEXT").String()+" --sasl-mechanism ") || !strings.HasSuffix(command, "--sasl-user 'a b'") {
		t.Error(command)
	}
}

func TestConsolePositions(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	id, v, now := b.SeedTopic("t"), b.Visitor(), time.Now().UTC()
	day := now.AddDate(0, 0, -3).Truncate(24 * time.Hour)
	for _, at := range []time.Time{day.Add(-time.Hour), day, now} {
		harness.ProduceRecords(t, b.Client(), &kgo.Record{Topic: "t", Timestamp: at})
	}
	for _, start := range []string{day.Format("2006-01-02 15:04:05.000"), day.Format(time.DateOnly), fmt.Sprint(day.UnixMilli())} {
		oldest := commandOf(wantFound(v, "/console/topics/t?order=oldest&"+harness.WebQuery("start", start), "0/1", "0/2"))
		newest := commandOf(wantFound(v, "/console/topics/t?"+harness.WebQuery("start", start), "0/1", "0/0").Want(200, "back to older records"))
		if !strings.Contains(oldest, "--from "+day.Format(time.RFC3339)+" --until end") || !strings.Contains(newest, "--until "+day.Format("2006-01-02T15:04:05")+".001Z") {
			t.Errorf("%s: the commands are %s and %s", start, oldest, newest)
		}
		v.Post(harness.FormURL("reset-offsets", "group", "g"), "to", start, "topics", "t").Want(200, "t 0 – 1 2")
	}
	wantFound(v, "/console/topics/t?order=oldest&start=-2d", "0/2")
	v.Submit(harness.FormURL("trim-topic", "topic", "t", "id", id), "before", fmt.Sprint(day.UnixMilli()), "confirm",
		"t").Want(http.StatusSeeOther)
	wantFound(v, "/console/topics/t", "0/2", "0/1")
}

func TestConsoleExports(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	b.SeedTopic("t")
	large, at := strings.Repeat("x", 20_000), time.UnixMilli(1795514400000)
	harness.ProduceRecords(t, b.Client(),
		&kgo.Record{Topic: "t", Timestamp: at, Key: []byte{0, 0, 0, 7}, Value: []byte(`{"n": "M\u00fcller"}`),
			Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{}}}},
		&kgo.Record{Topic: "t", Timestamp: at, Key: []byte("=1+1"), Value: []byte(large)},
		&kgo.Record{Topic: "t", Timestamp: at, Key: []byte{0xff}})
	v := b.Visitor()
	p := v.Get("/console/topics/t/export?format=csv&order=oldest").Want(200)
	rows, err := csv.NewReader(strings.NewReader(p.HTML)).ReadAll()
	const when = "2026-11-24 10:00:00.000"
	if want := [][]string{{"\ufefftime", "partition", "offset", "key", "value", "headers", "notes"}, {when, "0", "0", "7", `{"n": "Müller"}`, "h=", ""},
		{when, "0", "1", "'=1+1", large, "", ""}, {when, "0", "2", "ff", "", "", "tombstone"}}; err != nil || !slices.EqualFunc(rows, want, slices.Equal) ||
		p.Header.Get("Content-Disposition") != `attachment; filename="t.csv"` {
		t.Errorf("%.100q, %v, %v", rows, err, p.Header)
	}
	link := v.Get("/console/topics/t?q=key:7").Link(regexp.MustCompile(`href="([^"]*format=jsonl[^"]*)"`))
	if got, want := v.Get(link).HTML, `{"topic":"t","partition":0,"offset":0,"time":"2026-11-24T10:00:00Z","key":7,`+
		`"value":"{\"n\": \"M\\u00fcller\"}","headers":[{"key":"h","value":""}],"key_schema":"int32"}`+"\n"; got != want {
		t.Errorf("got  %swant %s", got, want)
	}
	v.Get("/console/topics/t/export?format=xml").Want(400, "jsonl")

	b.SeedTopic("many", slices.Repeat([]string{"r"}, 10_001)...)
	p = v.Get("/console/topics/many/export?format=jsonl") // an overloaded machine may reach the time limit first
	lines := strings.Split(strings.TrimSpace(p.HTML), "\n")
	if name := fmt.Sprintf(`"many-first-%d.jsonl"`, len(lines)-1); !strings.HasSuffix(p.Header.Get("Content-Disposition"), name) {
		t.Errorf("%v, want %s", p.Header, name)
	}
	if last := lines[len(lines)-1]; !strings.HasPrefix(last, `{"notice":"This export is incomplete`) {
		t.Errorf("the last line is %s", last)
	}
	rows, err = csv.NewReader(strings.NewReader(v.Get("/console/topics/many/export?format=csv").HTML)).ReadAll()
	if err != nil || !strings.HasPrefix(rows[len(rows)-1][6], "This export is incomplete") {
		t.Errorf("the last of %d rows is no notice: %v", len(rows), err)
	}
}

// A proxy may forward the prefix or remove it. Either way, every link and redirect has it.
func TestConsolePathPrefix(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t, "console.path.prefix=/ops/kafka/")
	b.SeedTopic("t", ` href="/console/`)
	v := b.Visitor()
	for _, path := range []string{"/ops/kafka/console/topics/t", "/console/topics/t", "/console/", harness.FormURL("create-topic"),
		"/console/missing"} {
		p := v.Get(path)
		for _, link := range append(p.Links(), p.Link(followLink)) {
			if strings.HasPrefix(link, "/") && !strings.HasPrefix(link, "/ops/kafka/console/") {
				t.Errorf("%s links to %s", path, link)
			}
		}
	}
	v.Get("/ops/kafka/console/topics/t").Want(200, `href="/console/`)
	for _, p := range []harness.WebPage{v.Get("/ops/kafka/console"), v.With("Accept", "application/xhtml+xml").Get("/ops/kafka"),
		v.Post("/ops/kafka"+harness.FormURL("create-topic"), "name", "new")} {
		v.Get(p.Want(http.StatusSeeOther).Header.Get("Location")).Want(200)
		if !strings.HasPrefix(p.Header.Get("Location"), "/ops/kafka/console/") {
			t.Errorf("%s redirects to %s", p.Request.URL, p.Header.Get("Location"))
		}
	}
	b.WantLog("console is served", "/ops/kafka/console/")
}
