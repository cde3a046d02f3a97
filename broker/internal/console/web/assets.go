package web

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"sync"

	"github.com/streambus/streambus/internal/uplot"
)

// An asset is a static file.
type asset struct {
	contentType string
	body        []byte
	gzipped     []byte
	version     string // changes with the body, so that browsers can cache it forever
}

var assets = sync.OnceValue(func() map[string]asset {
	bundle := func(contentType, library, pattern string) asset {
		body := []byte(library)
		names, _ := fs.Glob(files, "assets/"+pattern) // the patterns are valid
		for _, name := range names {
			b, _ := files.ReadFile(name) // embedded, so it cannot fail
			body = append(body, b...)
		}
		return asset{contentType, body, gzipped(body), fmt.Sprintf("%.6x", sha256.Sum256(body))}
	}
	return map[string]asset{
		"console.css": bundle("text/css; charset=utf-8", uplot.CSS+"\n", "*.css"),
		"console.js":  bundle("text/javascript; charset=utf-8", "/* uPlot: "+uplot.License+"*/\n"+uplot.JS+"\n", "*.js"),
		"icon.svg":    bundle("image/svg+xml", "", "icon.svg"),
	}
})

func gzipped(body []byte) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write(body) // a bytes.Buffer cannot fail
	_ = w.Close()
	return out.Bytes()
}

// acceptsGzip reports whether an Accept-Encoding header names gzip with a weight above 0.
func acceptsGzip(header string) bool {
	for item := range strings.SplitSeq(strings.ToLower(strings.ReplaceAll(header, " ", "")), ",") {
		if coding, weight, weighted := strings.Cut(item, ";q="); coding == "gzip" {
			return !weighted || strings.Trim(weight, "0.") != ""
		}
	}
	return false
}

func assetURL(name string) string { return pathTo("/assets/"+name, "v", assets()[name].version) }

// serveAsset compresses if the client accepts that. Pages are never compressed: they hold secrets beside text from the
// request, which their size would reveal (BREACH).
func serveAsset(w http.ResponseWriter, r *http.Request) {
	a, ok := assets()[r.PathValue("name")]
	if !ok {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", a.contentType)
	if r.URL.Query().Get("v") == a.version { // during an upgrade, the page may come from another broker
		w.Header().Set("Cache-Control", "private, max-age=31536000, immutable")
	}
	body := a.body
	w.Header().Add("Vary", "Accept-Encoding")
	if acceptsGzip(r.Header.Get("Accept-Encoding")) {
		w.Header().Set("Content-Encoding", "gzip")
		body = a.gzipped
	}
	_, _ = w.Write(body) // fails only if the client is gone
}
