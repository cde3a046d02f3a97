package admin_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/brokertest"
)

// Each source lists at most two of its three subjects at once. An import either copies all, or fails and deletes nothing.
func TestImportTrustsNoListing(t *testing.T) {
	t.Parallel()
	source, patient := startForeign(t), admin.Options{Timeout: 2 * time.Minute}
	source.schema("a", 1, 100_001, `"int"`, "")
	source.schema("b", 1, 100_002, `"long"`, "")
	source.schema("c", 1, 100_003, `"float"`, "")
	behind, _ := url.Parse(source.WebURL())
	to := openRegistry(t, brokertest.Start(t).WebURL(), patient)
	for _, c := range []struct {
		pages    bool
		statuses map[string]int // by pattern of the path
		want     string
	}{
		{true, nil, ""},
		{true, map[string]int{"/schemas": 404, "/contexts": 404, "/schemas/ids/*/versions": 404}, ""},
		{false, nil, "has version 1 of c, which its listings omit"},
		{false, map[string]int{"/schemas": 404}, "has version 1 of c"},
		{false, map[string]int{"/schemas": 404, "/schemas/ids/*/versions": 404}, "the ID 100003"},
		{false, map[string]int{"/schemas": 404, "/schemas/ids/100003/versions": 403, "/schemas/ids/100003": 403}, "the ID 100003"},
		{true, map[string]int{"/schemas": 429}, "429"},
		{true, map[string]int{"/mode": 503}, "503"},
		{true, map[string]int{"/contexts": 429}, "429"},
		{true, map[string]int{"/schemas/ids/*/versions": 429}, "429"},
	} {
		front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			for pattern, status := range c.statuses {
				if match, _ := path.Match(pattern, r.URL.Path); match {
					// The client does not wait for that long.
					w.Header().Set("Retry-After", "3600")
					http.Error(w, fmt.Sprintf(`{"error_code":%d}`, status), status)
					return
				}
			}
			if query := r.URL.Query(); r.URL.Path == "/subjects" {
				query.Set("limit", "2")
				if !c.pages {
					query.Del("offset")
				}
				r.URL.RawQuery = query.Encode()
			}
			proxy := httputil.NewSingleHostReverseProxy(behind)
			proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
			proxy.ServeHTTP(w, r)
		}))
		t.Cleanup(front.Close)
		for _, o := range []admin.ImportOptions{{}, {Prune: true}} {
			_, err := to.Import(t.Context(), openRegistry(t, front.URL, patient), o)
			if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%+v, %+v: %v", c, o, err)
			}
			if got, err := to.Subjects(t.Context(), true); len(got) != 3 {
				t.Fatalf("%+v, %+v: the target has %q, %v", c, o, got, err)
			}
		}
	}
}
