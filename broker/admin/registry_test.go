package admin_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/brokertest"
	"github.com/streambus/streambus/wire/schema"
)

func openRegistry(t *testing.T, address string, o admin.Options) *admin.Registry {
	t.Helper()
	r, err := admin.OpenRegistry(address, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

func TestRegistryImport(t *testing.T) {
	t.Parallel()
	ctx, patient := t.Context(), admin.Options{Timeout: 2 * time.Minute}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	source := brokertest.Start(t)
	from := openRegistry(t, source.WebURL(), patient)
	// The target is found through a cluster that requires TLS and a password.
	to, err := brokertest.Start(t, brokertest.TLS(), brokertest.User("root", "a long secret")).Admin().Registry(ctx)
	check(err)
	defer to.Close()
	register := func(r *admin.Registry, subject, text string, references ...admin.SchemaReference) {
		t.Helper()
		_, err := r.Register(ctx, admin.SchemaVersion{Subject: subject, Schema: text, References: references})
		check(err)
	}
	remove := func(r *admin.Registry, subject string, version int, permanent bool) {
		t.Helper()
		_, err := r.Delete(ctx, subject, version, permanent)
		check(err)
	}
	contents := func(r *admin.Registry) []admin.SchemaVersion {
		t.Helper()
		subjects, err := r.Subjects(ctx, true)
		check(err)
		versions, err := r.Versions(ctx, subjects, true, false)
		check(err)
		return versions
	}

	register(from, "gone", `"null"`) // leaves a gap in the IDs
	remove(from, "gone", 0, true)
	for _, context := range []string{"", ":.staging:"} {
		register(from, context+"z/id", `{"type": "fixed", "name": "Id", "size": 1}`)
		register(from, context+"a", `["null", "Id"]`, admin.SchemaReference{Name: "Id", Subject: "z/id", Version: 1})
	}
	remove(from, "a", 0, false)
	remove(from, "z/id", 0, false)
	register(from, "b", `"int"`)
	remove(from, "b", 1, false)
	register(from, "b", `"int"`) // the same ID as version 1
	check(from.SetSetting(ctx, admin.SchemaConfig, "b", map[string]any{"compatibility": "NONE"}, false))
	register(from, "b", `"string"`)
	check(from.SetSetting(ctx, admin.SchemaMode, "b", map[string]any{"mode": "READONLY"}, false))

	if got, err := to.Import(ctx, from, admin.ImportOptions{DryRun: true}); err != nil || got.Copied != 7 || len(contents(to)) > 0 {
		t.Fatalf("dry run: %+v, %v", got, err)
	}
	if _, err := from.Import(ctx, from, admin.ImportOptions{}); !errors.Is(err, admin.ErrOptions) {
		t.Errorf("an import into the source: %v", err)
	}
	for _, copied := range []int{7, 0} {
		got, err := to.Import(ctx, from, admin.ImportOptions{})
		if want := (admin.Imported{Subjects: 5, Versions: 7, Deleted: 3, Copied: copied}); err != nil || got != want {
			t.Fatalf("got %+v, %v, want %+v", got, err, want)
		}
	}
	if got, want := contents(to), contents(from); !reflect.DeepEqual(got, want) {
		t.Errorf("the target has\n%+v\nthe source has\n%+v", got, want)
	}
	level, _ := to.Setting(ctx, admin.SchemaConfig, "b", false)
	own, _ := to.Setting(ctx, admin.SchemaMode, "b", false)
	other, _ := to.Setting(ctx, admin.SchemaMode, "a", true)
	if got := fmt.Sprint(level["compatibility"], " ", own["mode"], " ", other["mode"]); got != "NONE READONLY READWRITE" {
		t.Errorf("settings: %s", got)
	}

	// A schema that is registered during the copy fails the verification.
	_, err = to.Import(ctx, from, admin.ImportOptions{Progress: func(step string) {
		if step == "verifying" {
			register(from, "late", `"long"`)
		}
	}})
	if err == nil || !strings.Contains(err.Error(), "verification failed: 1 versions differ, such as version 1 of late") {
		t.Errorf("a changing source: %v", err)
	}
	register(to, "own", `"double"`) // takes the ID of late
	register(from, "later", `"float"`)
	before := contents(to)
	if _, err = to.Import(ctx, from, admin.ImportOptions{}); err == nil || !strings.Contains(err.Error(), "nothing was copied: the ID") ||
		!reflect.DeepEqual(contents(to), before) {
		t.Errorf("a conflicting ID: %v", err)
	}

	// A decoder asks once for each schema, whether it exists or not, and honours the header.
	var requests atomic.Int64
	target, _ := url.Parse(source.WebURL())
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { requests.Add(1); r.SetURL(target) }})
	defer proxy.Close()
	v, err := from.Version(ctx, "a", 1)
	check(err)
	guid, err := schema.ParseGUID(v.GUID)
	check(err)
	decoder := openRegistry(t, proxy.URL, patient).Decoder(ctx, "")
	for range 3 {
		if got, _, err := decoder.Decode(nil, []byte("\x02x"), append([]byte{1}, guid[:]...)); err != nil || string(got) != `"x"` {
			t.Errorf("got %s, %v", got, err)
		}
		if _, _, err := decoder.Decode(nil, schema.AppendHeader(nil, 999), nil); err == nil || errors.Is(err, admin.ErrRegistryUnavailable) {
			t.Errorf("an unknown ID: %v", err)
		}
	}
	if n := requests.Load(); n != 4 {
		t.Errorf("%d requests, want those for a schema, its IDs, its reference and an unknown ID", n)
	}
}

func TestRegistryResponses(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		switch subject := strings.Split(r.URL.Path, "/")[2]; subject {
		case "who":
			http.Error(w, fmt.Sprintf(`{"error_code": 40301, "message": "%s:%s\u001b"}`, user, password), http.StatusForbidden)
		case "moved":
			http.Redirect(w, r, "/subjects/who", http.StatusFound)
		case "cycle":
			fmt.Fprint(w, `{"schema": "\"int\"", "references": [{"name": "a", "subject": "cycle", "version": 1}]}`)
		default:
			fmt.Fprint(w, "<html>")
		}
	}))
	defer server.Close()
	alice := admin.Options{User: "alice", Password: "a", Timeout: 2 * time.Minute}
	withUser := strings.Replace(server.URL, "//", "//key:secret@", 1)
	for _, c := range [][3]string{
		{server.URL, "who", "alice:a  (error 40301)"},
		{withUser, "who", "key:secret  (error 40301)"},
		{withUser, "page", "registry at " + server.URL + ": the response is not that of a schema registry"},
		{server.URL, "moved", "HTTP status 302"},
		{server.URL, "cycle", "form a cycle"},
	} {
		if _, err := openRegistry(t, c[0], alice).Encoder(t.Context(), c[1], 1, ""); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%v: %v", c, err)
		}
	}
	if _, err := admin.OpenRegistry("localhost:8081", alice); !errors.Is(err, admin.ErrOptions) {
		t.Errorf("an address without a scheme: %v", err)
	}
}
