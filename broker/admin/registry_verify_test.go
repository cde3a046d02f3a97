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
	"github.com/streambus/streambus/tools/testenv"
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
		{true, map[string]int{"/contexts": 404, "/schemas/ids/*/versions": 404}, ""},
		{true, map[string]int{"/schemas": 404}, "--waive id:unchecked"},
		{false, nil, "has version 1 of c, which its listings omit"},
		{false, map[string]int{"/schemas": 404}, "has version 1 of c"},
		{false, map[string]int{"/schemas": 404, "/schemas/ids/*/versions": 404}, "the ID 100003"},
		{false, map[string]int{"/schemas": 404, "/schemas/ids/100003/versions": 403, "/schemas/ids/100003": 403}, "the ID 100003"},
		{true, map[string]int{"/schemas": 429}, "429"},
		{true, map[string]int{"/subjects/b/versions/1": 400}, "read the versions of b"},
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

// The source has no listing of schemas or of an ID's versions, and one other listing is short.
func TestImportFindsOmittedVersions(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct {
		ids                 [3]int // of a, b and c
		noHighest           bool
		path, listing, want string
	}{
		"in a gap":          {[3]int{1, 100, 200}, false, "/subjects", `["a","c"]`, "the ID 100,"},
		"after the last ID": {[3]int{1, 100, 2}, true, "/subjects", `["a","c"]`, "the ID 100,"},
		"all subjects":      {[3]int{100_001, 100_002, 100_003}, true, "/subjects", `[]`, "the ID 10000"},
		"with a listed ID":  {[3]int{1, 2, 3}, false, "/subjects/a/versions", `[1]`, "version 2 of a"},
		"none":              {[3]int{1, 2, 300}, false, "", "", "verified"},
	} {
		t.Run(name, func(t *testing.T) {
			source, patient := startForeign(t), admin.Options{Timeout: 2 * time.Minute}
			source.schema("a", 1, c.ids[0], `"int"`, "")
			source.schema("a", 2, c.ids[2], `"float"`, "")
			source.schema("b", 1, c.ids[1], `"long"`, "")
			source.schema("c", 1, c.ids[2], `"float"`, "")
			behind, _ := url.Parse(source.WebURL())
			proxy := httputil.NewSingleHostReverseProxy(behind)
			proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
			front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				uses, _ := path.Match("/schemas/ids/*/versions", r.URL.Path)
				switch {
				case uses, r.URL.Path == "/schemas", c.noHighest && r.URL.Query().Has("fetchMaxId"):
					http.Error(w, `{"error_code":404}`, http.StatusNotFound)
				case r.URL.Path == c.path:
					fmt.Fprint(w, c.listing)
				default:
					proxy.ServeHTTP(w, r)
				}
			}))
			t.Cleanup(front.Close)
			var last string
			_, err := openRegistry(t, brokertest.Start(t).WebURL(), patient).Import(t.Context(), openRegistry(t, front.URL, patient),
				admin.ImportOptions{Progress: func(line string) { last = line }})
			if (err == nil) != (c.path == "") || !strings.Contains(fmt.Sprint(last, err), c.want) {
				t.Errorf("%s: %v", last, err)
			}
		})
	}
}

func TestImportNeedsAWaiverIfItCannotVerify(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	source, patient := startForeign(t), admin.Options{Timeout: 2 * time.Minute}
	source.schema("a", 1, 1, `"int"`, "")
	source.schema("b", 1, 1_000_002, `"long"`, "")
	source.schema("c", 1, 500_000, `"float"`, "")
	behind, _ := url.Parse(source.WebURL())
	proxy := httputil.NewSingleHostReverseProxy(behind)
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	to := openRegistry(t, brokertest.Start(t).WebURL(), patient)
	for name, c := range map[string]struct {
		denial        string // the body of the response to a lookup
		truncated     bool   // both listings end before c
		waiver, other string
	}{
		"healthy, with long gaps": {},
		"denied by the registry":  {`{"error_code":40301}`, false, "id:denied", "id:unchecked"},
		"denied by a proxy":       {"Forbidden", false, "id:denied", "id:unchecked"},
		"one limit on listings":   {"", true, "id:unchecked", "id:denied"},
	} {
		front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if c.denial != "" && strings.HasPrefix(r.URL.Path, "/schemas/ids/") && !r.URL.Query().Has("fetchMaxId") {
				http.Error(w, c.denial, http.StatusForbidden)
				return
			}
			if c.truncated && (r.URL.Path == "/subjects" || r.URL.Path == "/schemas") {
				r.URL.RawQuery = "limit=2"
			}
			proxy.ServeHTTP(w, r)
		}))
		t.Cleanup(front.Close)
		run := func(waive string) (last string, err error) {
			_, err = to.Import(t.Context(), openRegistry(t, front.URL, patient),
				admin.ImportOptions{Waive: strings.Fields(waive), Progress: func(line string) { last = line }})
			return last, err
		}
		if last, err := run(c.waiver); err != nil || strings.Contains(last, "verified") != (c.waiver == "") {
			t.Errorf("%s: %s, %v", name, last, err)
		}
		if c.waiver == "" {
			continue
		}
		for waive, want := range map[string]string{c.other: "--waive " + c.waiver, "ids": "cannot waive"} {
			if _, err := run(waive); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s, with --waive %s: %v", name, waive, err)
			}
		}
	}
}
