package registryclient

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func TestASchemaNamedByGUIDHasTheIDOfItsContext(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/schemas/guids/listed/ids":
			_, _ = io.WriteString(w, `[{"context":".","id":7},{"context":".x","id":2}]`)
		case strings.HasSuffix(r.URL.Path, "/ids"):
			http.Error(w, `{"error_code":40301}`, http.StatusForbidden)
		default:
			_, _ = io.WriteString(w, `{"schema":"\"string\""}`)
		}
	}))
	defer s.Close()
	address, _ := url.Parse(s.URL)
	c := New(Options{URL: address})
	defer c.Close()
	for request, want := range map[[2]string]string{
		{"listed", "t-value"}: "7", {"listed", ":.x:t-value"}: ":.x:2", {"listed", ":.y:t-value"}: "7", {"denied", "t-value"}: "0",
	} {
		v, err := c.SchemaByID(t.Context(), request[0], request[1])
		if got := fmt.Sprintf("%s%d", v.Subject, v.ID); err != nil || got != want || v.Schema != `"string"` {
			t.Errorf("%q: got %+v, %v; want %s", request, v, err, want)
		}
	}
}
