package admin_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/brokertest"
)

// foreignRegistry is a broker that serves a topic _schemas with the records of another registry.
type foreignRegistry struct {
	t *testing.T
	*brokertest.Cluster
	producer *kgo.Client
}

func startForeign(t *testing.T) foreignRegistry {
	b := brokertest.Start(t)
	producer, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(producer.Close)
	f := foreignRegistry{t, b, producer}
	if _, err := kadm.NewClient(f.producer).CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, "_schemas"); err != nil {
		t.Fatal(err)
	}
	return f
}

// write appends a record. As in Karapace, the empty value is a deletion.
func (f foreignRegistry) write(kind, subject string, version int, value string) {
	f.t.Helper()
	key := fmt.Appendf(nil, `{"keytype":%q,"subject":%q,"version":%d}`, kind, subject, version)
	if err := f.producer.ProduceSync(f.t.Context(), &kgo.Record{Topic: "_schemas", Key: key, Value: append([]byte{}, value...)}).FirstErr(); err != nil {
		f.t.Fatal(err)
	}
}

func (f foreignRegistry) schema(subject string, version, id int, text, more string) {
	f.t.Helper()
	f.write("SCHEMA", subject, version, fmt.Sprintf(`{"id":%d,%s"schema":%q}`, id, more, text))
}

// plain returns a client that cannot use the parameters that only the built-in registry has.
func (f foreignRegistry) plain() *admin.Registry {
	target, _ := url.Parse(f.WebURL())
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		r.Out.URL.RawQuery = strings.Replace(r.Out.URL.RawQuery, "configured=true", "", 1)
	}})
	f.t.Cleanup(proxy.Close)
	return openRegistry(f.t, proxy.URL, admin.Options{Timeout: 2 * time.Minute})
}

// wantResponses checks that GET of each path has a part.
func wantResponses(t *testing.T, b *brokertest.Cluster, parts map[string]string) {
	t.Helper()
	for path, part := range parts {
		resp, err := http.Get(b.WebURL() + path)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if !strings.Contains(string(body), part) {
			t.Errorf("%s: got %.300s, want %s", path, body, part)
		}
	}
}

func TestImportEndsEqual(t *testing.T) {
	t.Parallel()
	source, target := startForeign(t), brokertest.Start(t)
	source.schema("lax", 1, 1, `syntax = "proto3"; message M { string a = 1 [(company.pii) = true]; }`, `"schemaType":"PROTOBUF",`)
	source.schema("junk", 1, 2, `not a schema`, "")
	source.schema("dangling", 1, 3, `"Gone"`, `"references":[{"name":"Gone","subject":"gone","version":1}],`)
	source.schema("id", 1, 4, `{"type":"fixed","name":"Id","size":1}`, `"deleted":true,`)
	source.schema("user", 1, 5, `["null","Id"]`, `"references":[{"name":"Id","subject":"id","version":1}],`)
	source.schema("renamed", 1, 6, `"int"`, "")
	source.schema(":.c:s", 1, 1, `"int"`, "")
	source.schema("top", 1, 50, `"long"`, "")
	source.write("SCHEMA", "top", 1, "")
	source.write("CONFIG", "", 0, `{"compatibilityLevel":"FULL","validateFields":true}`)
	source.write("CONFIG", "lax", 0, `{"compatibilityLevel":"NONE","defaultMetadata":{"properties":{"a":"b"}}}`)
	source.write("CONFIG", "renamed", 0, `{"alias":"user"}`)
	source.write("CONFIG", "nickname", 0, `{"alias":"user"}`)
	source.write("MODE", "lax", 0, `{"mode":"READONLY"}`)
	source.write("MODE", ":.c:", 0, `{"mode":"READONLY_OVERRIDE"}`)
	from, to := source.plain(), openRegistry(t, target.WebURL(), admin.Options{Timeout: 2 * time.Minute})
	run := func(o admin.ImportOptions, wantErr string) string {
		t.Helper()
		var lines []string
		o.Progress = func(line string) { lines = append(lines, line) }
		if _, err := to.Import(t.Context(), from, o); (err == nil) != (wantErr == "") || !strings.Contains(fmt.Sprint(err), wantErr) {
			t.Fatalf("%+v: got %v, want %q after %q", o, err, wantErr, lines)
		}
		return strings.Join(lines, "\n")
	}

	predicted := run(admin.ImportOptions{DryRun: true}, "")
	for _, part := range []string{"version 1 of junk cannot be parsed", "version 1 of lax would be refused", "validateFields", "up to 50"} {
		if !strings.Contains(predicted, part) {
			t.Errorf("the dry run lacks %q:\n%s", part, predicted)
		}
	}
	wantResponses(t, target, map[string]string{"/subjects?deleted=true&configured=true": "[]"})
	if done := run(admin.ImportOptions{}, ""); !strings.HasPrefix(done, predicted) {
		t.Errorf("predicted\n%s\nbut did\n%s", predicted, done)
	}
	wantResponses(t, target, map[string]string{
		"/subjects?configured=true&deleted=true": `[":.c:",":.c:s","dangling","id","junk","lax","nickname","renamed","user"]`,
		"/schemas/ids/6?fetchMaxId=true":         `"maxId":50`, "/subjects/nickname/versions/1": `"id":5`, "/subjects/id/versions": "40401",
		"/config": "FULL", "/config/lax": "defaultMetadata", "/mode/lax": "READONLY", "/mode/:.c:": "OVERRIDE", "/mode/user": "40409",
	})

	// The source changes, also within scopes that are read-only or aliases in the target.
	source.write("SCHEMA", "junk", 1, "")
	source.write("CONFIG", "nickname", 0, "")
	source.write("CONFIG", "lax", 0, "")
	source.schema("renamed", 2, 51, `"float"`, "")
	source.schema(":.c:s", 2, 2, `"float"`, "")
	source.schema("lax", 1, 1, `syntax = "proto3"; message M { string a = 1 [(company.pii) = true]; }`, `"schemaType":"PROTOBUF","deleted":true,`)
	run(admin.ImportOptions{Exact: true}, "3 versions or settings that the source lacks")
	wantResponses(t, target, map[string]string{"/schemas/ids/51": "40403", "/subjects/lax/versions": "[1]"})
	report := run(admin.ImportOptions{}, "")
	for _, part := range []string{"only the target has version 1 of junk", "[alias=user] of nickname", "--prune", "IDs, and 3 versions"} {
		if !strings.Contains(report, part) {
			t.Errorf("the import does not report %q:\n%s", part, report)
		}
	}
	wantResponses(t, target, map[string]string{"/schemas/ids/2": "not a schema", "/config/nickname": "user", "/schemas/ids/51": "float",
		"/config/lax": "defaultMetadata", "/subjects/lax/versions": "40401"})
	run(admin.ImportOptions{Prune: true}, "")
	wantResponses(t, target, map[string]string{"/schemas/ids/2?subject=junk": "40403", "/config/nickname": "40408", "/config/lax": "40408",
		"/config/renamed": "user", "/mode/lax": "READONLY", "/mode/:.c:": "OVERRIDE", "/subjects/:.c:s/versions": "[1,2]"})
	if again := run(admin.ImportOptions{Exact: true}, ""); strings.Contains(again, "plan:") {
		t.Errorf("a repetition changes something:\n%s", again)
	}

	// A dry run knows that a registry which does not own its topic is read-only.
	if _, err := startForeign(t).plain().Import(t.Context(), from, admin.ImportOptions{DryRun: true}); !strings.Contains(fmt.Sprint(err), "read-only") {
		t.Errorf("a read-only target: %v", err)
	}
}

// The copy of a topic lacks what its registry keeps elsewhere, what compaction has removed, and what was written last.
func TestAdoptionEndsEqual(t *testing.T) {
	t.Parallel()
	source, target := startForeign(t), startForeign(t)
	for _, f := range []foreignRegistry{source, target} {
		f.schema("a", 1, 1, `"int"`, "")
		f.write("MODE", "", 0, `{"mode":"READONLY"}`)
	}
	source.write("CONFIG", "", 0, `{"compatibilityLevel":"FULL"}`)
	source.schema("late", 1, 2, `"long"`, "")
	source.schema("gone", 1, 9, `"null"`, "")
	source.write("SCHEMA", "gone", 1, "")
	target.write("CONFIG", "gone", 0, `{"compatibilityLevel":"NONE"}`)
	target.schema("b", 1, 2, `"float"`, "")
	adopt := func(o admin.ImportOptions) error {
		_, err := target.Admin().AdoptSchemasFrom(t.Context(), source.plain(), o)
		return err
	}
	if err := adopt(admin.ImportOptions{}); !strings.Contains(fmt.Sprint(err), "the ID 2") {
		t.Fatalf("a conflict: %v", err)
	}
	for _, dryRun := range []bool{true, false} {
		target.write("SCHEMA", "b", 1, "") // fails once the topic is adopted
		if err := adopt(admin.ImportOptions{DryRun: dryRun}); err != nil {
			t.Fatal(err)
		}
	}
	wantResponses(t, target.Cluster, map[string]string{"/config": "FULL", "/config/gone": "40408", "/mode": "READONLY",
		"/schemas/ids/2?fetchMaxId=true": `"schema":"\"long\"","maxId":9`})
}
