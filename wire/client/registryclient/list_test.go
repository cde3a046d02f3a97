package registryclient

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"testing"
)

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// inMemory returns a client whose requests go to serve, without a socket. An error of serve replaces the response.
func inMemory(serve func(http.ResponseWriter, *http.Request) error) *Client {
	c := New(Options{URL: &url.URL{Scheme: "http", Host: "127.0.0.1"}})
	c.http.Transport = transportFunc(func(r *http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		if err := serve(w, r); err != nil {
			return nil, err
		}
		return w.Result(), nil
	})
	return c
}

func TestList(t *testing.T) {
	all := make([]int, 1050)
	for i := range all {
		all[i] = i
	}
	for name, c := range map[string]struct {
		most                        int
		ignoresOffset, ignoresLimit bool
		statusFrom, status          int
		fails                       bool
	}{
		"pages":                  {},
		"has a lower limit":      {most: 7},
		"ignores the parameters": {ignoresOffset: true, ignoresLimit: true},
		"ignores the offset":     {ignoresOffset: true},
		"refuses the parameters": {status: 400},
		"has no empty pages":     {statusFrom: len(all), status: 404},
		"refuses a later page":   {statusFrom: 1000, status: 400, fails: true},
	} {
		got, err := List[int](t.Context(), inMemory(func(w http.ResponseWriter, r *http.Request) error {
			offset, _ := strconv.Atoi(r.FormValue("offset"))
			limit, _ := strconv.Atoi(r.FormValue("limit"))
			if c.status != 0 && limit > 0 && offset >= c.statusFrom {
				w.WriteHeader(c.status)
				return json.NewEncoder(w).Encode(StatusError{Code: c.status*100 + 1})
			}
			page := all
			if !c.ignoresOffset {
				page = page[offset:]
			}
			if !c.ignoresLimit && limit > 0 {
				page = page[:min(limit, len(page))]
			}
			if c.most > 0 {
				page = page[:min(c.most, len(page))]
			}
			return json.NewEncoder(w).Encode(page)
		}), "/subjects/s/versions?deleted=true")
		if (err != nil) != c.fails || slices.Equal(got, all) == c.fails {
			t.Errorf("a registry that %s: %d entries, %v", name, len(got), err)
		}
	}
}
