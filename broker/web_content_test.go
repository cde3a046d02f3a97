package broker_test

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

	"github.com/twmb/franz-go/pkg/kgo"
)

var copyLink = regexp.MustCompile(`href="([^"]*)">Copy to form`)

// command returns the first command that a page offers.
func (p webPage) command() string {
	code := regexp.MustCompile(`(?s)<div class="command"><code>(.*?)</code>`).FindStringSubmatch(p.html)
	if code == nil {
		p.t.Fatalf("%s shows no command: %s", p.Request.URL, p.text())
	}
	return html.UnescapeString(htmlTag.ReplaceAllString(code[1], ""))
}

// What a page shows can be searched, and produced again with the same bytes.
func TestConsoleRoundTrips(t *testing.T) {
	t.Parallel()
	b := startWeb(t)
	v := b.visitor()
	register := func(subject, kind, text string) {
		v.post(formURL("register-schema"), "subject", subject, "type", kind, "schema", text).want(http.StatusSeeOther)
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
		b.topic(topic)
		page, form := "/console/topics/"+topic, formURL("produce", "topic", topic)
		fields := slices.Concat([]string{"key", "4711", "value", python}, c.fields)
		if command := v.get(form + "&" + webQuery(fields...)).command(); !strings.Contains(command, c.flags) ||
			!strings.HasSuffix(command, " --bootstrap-server "+b.addr) {
			t.Errorf("%s: %s", topic, command)
		}
		v.post(form, fields...).want(http.StatusSeeOther)
		copied, err := url.Parse(v.get(page+"/records/0/0").want(200, "Müller", "4711").link(copyLink))
		if err != nil {
			t.Fatal(err)
		}
		v.with("Content-Type", "application/x-www-form-urlencoded").send(http.MethodPost, form, copied.RawQuery).want(http.StatusSeeOther)
		for _, at := range []string{"/records/0/0", "/records/0/1"} {
			if key, value := v.get(page+at+"/key").html, v.get(page+at+"/value").html; key != c.key || value != c.value {
				t.Errorf("%s%s has the key %q and the value %q", topic, at, key, value)
			}
		}
		found := v.wantFound(page+"?"+webQuery("q", `key:4711 Müller name=Müller "name": "Müller"`), "0/1", "0/0").want(200, "the key is “4711”")
		if strings.Contains(found.command(), "--decode") == (topic == "plain") {
			t.Errorf("%s: %s", topic, found.command())
		}
	}
	v.post(formURL("produce", "topic", "avro"), "value", `{"name": 1}`).want(400, "does not match version 1 of avro-value", "name")
	v.post(formURL("produce", "topic", "json"), "value", `{`).want(400, "invalid JSON")
	v.post(formURL("produce", "topic", "plain"), "value", "{}", "encoding", "schema").want(404, "plain-value")
	if command := b.login("a b", "allow read topic plain").get("/console/topics/plain").command(); !strings.Contains(command,
		"--bootstrap-server "+b.Address("SASL_PLAINTEXT").String()+" --sasl-mechanism ") || !strings.HasSuffix(command, "--sasl-user 'a b'") {
		t.Error(command)
	}
}

func TestConsolePositions(t *testing.T) {
	t.Parallel()
	b := startWeb(t)
	id, v, now := b.topic("t"), b.visitor(), time.Now().UTC()
	day := now.AddDate(0, 0, -3).Truncate(24 * time.Hour)
	for _, at := range []time.Time{day.Add(-time.Hour), day, now} {
		produceRecords(t, b.client(), &kgo.Record{Topic: "t", Timestamp: at})
	}
	for _, start := range []string{day.Format("2006-01-02 15:04:05.000"), day.Format(time.DateOnly), fmt.Sprint(day.UnixMilli())} {
		oldest := v.wantFound("/console/topics/t?order=oldest&"+webQuery("start", start), "0/1", "0/2").command()
		newest := v.wantFound("/console/topics/t?"+webQuery("start", start), "0/1", "0/0").want(200, "back to older records").command()
		if !strings.Contains(oldest, "--from "+day.Format(time.RFC3339)) || !strings.Contains(newest, "--until "+day.Format("2006-01-02T15:04:05")+".001Z") {
			t.Errorf("%s: the commands are %s and %s", start, oldest, newest)
		}
		v.post(formURL("reset-offsets", "group", "g"), "to", start, "topics", "t").want(200, "t 0 – 1 2")
	}
	v.wantFound("/console/topics/t?order=oldest&start=-2d", "0/2")
	v.post(formURL("trim-topic", "topic", "t", "id", id), "before", fmt.Sprint(day.UnixMilli()), "confirm", "t").want(http.StatusSeeOther)
	v.wantFound("/console/topics/t", "0/2", "0/1")
}

func TestConsoleExports(t *testing.T) {
	t.Parallel()
	b := startWeb(t)
	b.topic("t")
	large, at := strings.Repeat("x", 20_000), time.UnixMilli(1795514400000)
	produceRecords(t, b.client(),
		&kgo.Record{Topic: "t", Timestamp: at, Key: []byte{0, 0, 0, 7}, Value: []byte(`{"n": "M\u00fcller"}`),
			Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{}}}},
		&kgo.Record{Topic: "t", Timestamp: at, Key: []byte("=1+1"), Value: []byte(large)},
		&kgo.Record{Topic: "t", Timestamp: at, Key: []byte{0xff}})
	v := b.visitor()
	p := v.get("/console/topics/t/export?format=csv&order=oldest").want(200)
	rows, err := csv.NewReader(strings.NewReader(p.html)).ReadAll()
	const when = "2026-11-24 10:00:00.000"
	if want := [][]string{{"\ufefftime", "partition", "offset", "key", "value", "headers"}, {when, "0", "0", "7", `{"n": "Müller"}`, "h="},
		{when, "0", "1", "'=1+1", large, ""}, {when, "0", "2", "ff", "", ""}}; err != nil || !slices.EqualFunc(rows, want, slices.Equal) ||
		p.Header.Get("Content-Disposition") != `attachment; filename="t.csv"` {
		t.Errorf("%.100q, %v, %v", rows, err, p.Header)
	}
	link := v.get("/console/topics/t?q=key:7").link(regexp.MustCompile(`href="([^"]*format=jsonl[^"]*)"`))
	if got, want := v.get(link).html, `{"topic":"t","partition":0,"offset":0,"time":"2026-11-24T10:00:00Z","key":7,`+
		`"value":"{\"n\": \"M\\u00fcller\"}","headers":[{"key":"h","value":""}],"key_schema":"int32"}`+"\n"; got != want {
		t.Errorf("got  %swant %s", got, want)
	}
	v.get("/console/topics/t/export?format=xml").want(400, "jsonl")

	b.topic("many", slices.Repeat([]string{"r"}, 10_001)...)
	p = v.get("/console/topics/many/export?format=jsonl") // an overloaded machine may reach the time limit first
	if name := fmt.Sprintf(`"many-first-%d.jsonl"`, strings.Count(p.html, "\n")); !strings.HasSuffix(p.Header.Get("Content-Disposition"), name) {
		t.Errorf("%v, want %s", p.Header, name)
	}
}

// A proxy may forward the prefix or remove it. Either way, every link and redirect has it.
func TestConsolePathPrefix(t *testing.T) {
	t.Parallel()
	b := startWeb(t, "console.path.prefix=/ops/kafka/")
	b.topic("t", ` href="/console/`)
	v := b.visitor()
	for _, path := range []string{"/ops/kafka/console/topics/t", "/console/topics/t", "/console/", formURL("create-topic"), "/console/missing"} {
		p := v.get(path)
		for _, link := range append(p.links(), p.link(followLink)) {
			if strings.HasPrefix(link, "/") && !strings.HasPrefix(link, "/ops/kafka/console/") {
				t.Errorf("%s links to %s", path, link)
			}
		}
	}
	v.get("/ops/kafka/console/topics/t").want(200, `href="/console/`)
	for _, p := range []webPage{v.get("/ops/kafka/console"), v.with("Accept", "application/xhtml+xml").get("/ops/kafka"),
		v.post("/ops/kafka"+formURL("create-topic"), "name", "new")} {
		v.get(p.want(http.StatusSeeOther).Header.Get("Location")).want(200)
		if !strings.HasPrefix(p.Header.Get("Location"), "/ops/kafka/console/") {
			t.Errorf("%s redirects to %s", p.Request.URL, p.Header.Get("Location"))
		}
	}
	b.wantLog("console is served", "/ops/kafka/console/")
}
