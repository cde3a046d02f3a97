package web

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestAssetEncoding(t *testing.T) {
	for accept, want := range map[string]string{"": "", "br": "", "gzip;q=0": "", "br, gzip; q=0.000": "",
		"gzip": "gzip", "deflate, GZIP;q=0.5": "gzip"} {
		r, w := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
		r.SetPathValue("name", "console.js")
		r.Header.Set("Accept-Encoding", accept)
		serveAsset(w, r)
		if got := w.Header().Get("Content-Encoding"); got != want || w.Header().Get("Vary") != "Accept-Encoding" {
			t.Fatalf("%q: headers %v, want the encoding %q", accept, w.Header(), want)
		}
		var body io.Reader = w.Body
		if want == "gzip" {
			var err error
			if body, err = gzip.NewReader(body); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := io.ReadAll(body); err != nil || !bytes.Equal(got, assets()["console.js"].body) {
			t.Errorf("%q: %d bytes, %v", accept, len(got), err)
		}
	}
}
