package schema

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/wire/client/registryclient"
)

// fakeRegistry has one version per subject, and identifies a schema by the body of its registration.
type fakeRegistry struct {
	mu       sync.Mutex
	readOnly bool
	bodies   map[string]string // by subject
	latest   registryclient.Version
}

func (f *fakeRegistry) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	text, _ := io.ReadAll(r.Body)
	escaped, suffix, _ := strings.Cut(strings.TrimPrefix(r.URL.EscapedPath(), "/subjects/"), "/")
	subject, _ := url.PathUnescape(escaped)
	switch {
	case suffix == "versions/latest" && f.latest.ID != 0:
		json.NewEncoder(w).Encode(f.latest)
	case suffix == "versions" && f.readOnly:
		http.Error(w, `{"message": "no write permission"}`, http.StatusForbidden)
	case suffix == "versions":
		f.bodies[subject] = string(text)
		fmt.Fprintf(w, `{"id": %d}`, len(subject))
	case suffix == "" && f.bodies[subject] == string(text):
		fmt.Fprintf(w, `{"id": %d, "version": 3}`, len(subject))
	default:
		http.Error(w, `{"error_code": 40401, "message": "not found"}`, http.StatusNotFound)
	}
}

func register(t *testing.T, h http.Handler, o Options, flows ...plan.Produce) ([]plan.Produce, error) {
	t.Helper()
	s := httptest.NewServer(h)
	defer s.Close()
	o.URL = strings.Replace(cmp.Or(o.URL, "http://HOST"), "HOST", s.Listener.Addr().String(), 1)
	r, err := NewRegistry(o)
	p := &plan.Plan{Scenarios: []plan.Scenario{{Produce: flows}}}
	for i := 0; i < 2 && err == nil; i++ { // --repeat runs a plan again
		err = r.Register(t.Context(), p)
	}
	return flows, err
}

func pooled(s plan.Schema) plan.Produce {
	return plan.Produce{Topic: plan.Topic{Name: "t"}, Value: plan.Value{Kind: "pool", Pool: [][]byte{[]byte("body")}, Schema: &s}}
}

func TestAvroWithKeyAndReferences(t *testing.T) {
	flow := func() plan.Produce {
		f := pooled(plan.Schema{Kind: "avro", Text: "cart", Uses: []string{"a.Line"}, References: []plan.Reference{
			{Name: "a.Id", Subject: "ids/v1", Text: "id"}, {Name: "a.Line", Text: "line", Uses: []string{"a.Id"}}, {Name: "a.Unused"},
		}})
		f.Key = plan.Key{Kind: "generated", Value: &plan.Value{Kind: "encoded", Schema: &plan.Schema{Kind: "avro", Text: "key"}}}
		return f
	}
	registry := &fakeRegistry{readOnly: true, bodies: map[string]string{}}
	if _, err := register(t, registry, Options{}, flow()); err == nil || !strings.Contains(err.Error(),
		"subject t-key: the schema is not registered, and registering it failed: the registry responded 403 Forbidden: no write permission") {
		t.Errorf("a read-only account and an empty registry: %v", err)
	}
	for _, readOnly := range []bool{false, true} {
		registry.readOnly = readOnly
		flows, err := register(t, registry, Options{}, flow())
		if err != nil {
			t.Fatal(err)
		}
		if key, value := flows[0].Key.Value.Header, flows[0].Value.Pool[0]; string(key) != "\x00\x00\x00\x00\x05" ||
			string(value) != "\x00\x00\x00\x00\x07body" {
			t.Errorf("read-only %t: key header %q, value %q", readOnly, key, value)
		}
	}
	const want = `map[a.Line:{"references":[{"name":"a.Id","subject":"ids/v1","version":3}],"schema":"line"} ids/v1:{"schema":"id"} t-key:{"schema":"key"} ` +
		`t-value:{"references":[{"name":"a.Line","subject":"a.Line","version":3}],"schema":"cart"}]`
	if got := fmt.Sprint(registry.bodies); got != want {
		t.Errorf("registered %s\nwant       %s", got, want)
	}
}

func TestJSONSchema(t *testing.T) {
	registry := &fakeRegistry{bodies: map[string]string{}}
	flows, err := register(t, registry, Options{}, pooled(plan.Schema{Kind: "json", Text: "{}"}))
	if value, body := flows[0].Value.Pool[0], registry.bodies["t-value"]; err != nil || string(value) != "\x00\x00\x00\x00\x07body" ||
		body != `{"schemaType":"JSON","schema":"{}"}` {
		t.Errorf("registered %s, sends %q, %v", body, value, err)
	}
}

func TestProtobufIndexesFollowTheRegistry(t *testing.T) {
	const id = 258
	for want, latest := range map[string]registryclient.Version{
		"\x00\x00\x00\x01\x02\x02\x04body": {ID: id, Type: "PROTOBUF", Schema: "package p; message A {} message B {} message M {}"},
		"\x00\x00\x00\x01\x02\x02\x02body": {ID: id}, // no text: the local position
		"does not declare the message p.M": {ID: id, Type: "PROTOBUF", Schema: "package p; message A {}"},
		"does not declare":                 {ID: id, Schema: `"string"`},
		"is JSON, not Protobuf":            {ID: id, Type: "JSON"},
		"register the .proto file first":   {},
	} {
		flows, err := register(t, &fakeRegistry{latest: latest}, Options{},
			pooled(plan.Schema{Kind: "protobuf", Message: "p.M", Place: []byte{2, 2}}))
		if got := string(flows[0].Value.Pool[0]); got != want && !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
}

func TestPasswordsAreSentAndNeverPrinted(t *testing.T) {
	for _, c := range []struct {
		Options
		want string // the credentials that the registry receives
	}{
		{Options{URL: "http://key:12/sec+ret@HOST"}, "key:12/sec+ret"},
		{Options{URL: "http://key:a?sec#r@e:t%@HOST/"}, "key:a?sec#r@e:t%"},
		{Options{URL: "http://k%40y:sec%2Fret@HOST"}, "k@y:sec/ret"},
		{Options{URL: "http://old:old@HOST", User: "key", Password: "sec%2Fret"}, "key:sec%2Fret"},
		{Options{URL: "key:secret@HOST"}, ""},
		{Options{URL: "htp://key:secret@HOST"}, ""},
		{Options{URL: "http://key:secret"}, ""},
		{Options{URL: "https://key:secret@HOST?token=secret"}, ""}, // the server does not speak TLS
		{Options{Password: "secret"}, ""},
	} {
		got := ""
		_, err := register(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			user, password, _ := r.BasicAuth()
			got = user + ":" + password
			http.Error(w, fmt.Sprintf(`{"message": "rejected %s"}`, got), http.StatusUnauthorized)
		}), c.Options, pooled(plan.Schema{Kind: "avro"}))
		if got != c.want || err == nil || strings.Contains(err.Error(), "sec") {
			t.Errorf("%+v: the registry received %q; the error is %v", c, got, err)
		}
	}
}

func TestReferencesAreRegisteredInTheContextOfTheirSchema(t *testing.T) {
	registry := &fakeRegistry{bodies: map[string]string{}}
	_, err := register(t, registry, Options{}, pooled(plan.Schema{Kind: "avro", Subject: ":.staging:cart", Text: "cart",
		Uses: []string{"Line"}, References: []plan.Reference{{Name: "Line", Text: "line"}}}))
	if got := slices.Sorted(maps.Keys(registry.bodies)); err != nil || !slices.Equal(got, []string{":.staging:Line", ":.staging:cart"}) {
		t.Errorf("registered %q, %v", got, err)
	}
}

func TestBearerTokens(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("own\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	cluster := func(context.Context) (string, error) { return "cluster", nil }
	for want, o := range map[string]Options{
		"Bearer own":     {TokenFile: file, ClusterToken: cluster},
		"Bearer cluster": {ClusterToken: cluster},
		"Basic dTpw":     {User: "u", Password: "p", ClusterToken: cluster},
	} {
		got := ""
		_, err := register(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			got = r.Header.Get("Authorization")
			fmt.Fprint(w, `{"id": 1, "version": 1}`)
		}), o, pooled(plan.Schema{Kind: "avro"}))
		if got != want || err != nil {
			t.Errorf("the registry received %q, want %q; %v", got, want, err)
		}
	}
}
