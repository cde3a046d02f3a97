package web

import (
	"bytes"
	"cmp"
	"embed"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"path"
	"regexp"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

//go:embed templates/*.html assets
var files embed.FS

// redirect is a handler's result that sends the browser to another URL.
type redirect string

// fragment is a handler's result that renders one block of the page's template, without the layout.
type fragment struct {
	block string
	data  any
}

// respond writes a handler's result.
func (r *request) respond(w http.ResponseWriter, page string, data any, err error) {
	block := "layout"
	if err != nil {
		r.status = statusOf(err)
		page, data = "error", errorPage{cmp.Or(errorTitles[r.status], "Invalid request"), r.explain(err)}
	}
	switch d := data.(type) {
	case redirect:
		http.Redirect(w, r.Request, r.console.PathPrefix+string(d), http.StatusSeeOther)
		return
	case http.Handler:
		d.ServeHTTP(w, r.Request)
		return
	case fragment:
		block, data = d.block, d.data
	}
	r.Data = data
	var out bytes.Buffer
	if err := templates()[page].ExecuteTemplate(&out, block, r); err != nil {
		r.console.Logger.Error("BUG: cannot render a console page", "page", page, "err", err)
		http.Error(w, "internal error; see the broker's log", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(r.status)
	_, _ = w.Write(escapeInvisible(withPathPrefix(out.Bytes(), r.console.PathPrefix))) // fails only if the client is gone
}

// ownURL matches the start of an attribute with a URL of the console. Data cannot match it, because its quotes are escaped.
var ownURL = regexp.MustCompile(` (href|src|action|data-follow)="` + prefix + "/")

// withPathPrefix makes a page's URLs work behind a proxy. It runs on the whole page, so that no template can forget it.
func withPathPrefix(page []byte, pathPrefix string) []byte {
	if pathPrefix == "" {
		return page
	}
	return ownURL.ReplaceAll(page, []byte(` $1="`+pathPrefix+prefix+"/"))
}

// escapeInvisible makes control characters, bidirectional controls and invalid UTF-8 visible, so that no name or record
// can disguise itself or its neighbours (W6). It runs on the whole page, so that no template can forget it.
func escapeInvisible(page []byte) []byte {
	var out []byte
	copied := 0
	for i := 0; i < len(page); {
		if b := page[i]; ' ' <= b && b <= '~' || b == '\n' || b == '\t' {
			i++
			continue
		}
		c, size := utf8.DecodeRune(page[i:])
		switch {
		case size == 1:
			out, copied = fmt.Appendf(append(out, page[copied:i]...), `\x%02x`, page[i]), i+size
		case unicode.In(c, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp):
			out, copied = fmt.Appendf(append(out, page[copied:i]...), `\u%04x`, c), i+size
		}
		i += size
	}
	if out == nil {
		return page
	}
	return append(out, page[copied:]...)
}

// templates returns each page's template with the shared blocks. They are parsed at the first request, not at startup.
var templates = sync.OnceValue(func() map[string]*template.Template {
	shared := template.Must(template.New("").Funcs(functions).ParseFS(files, "templates/_*.html"))
	names, _ := fs.Glob(files, "templates/[^_]*.html") // the pattern is valid
	all := map[string]*template.Template{}
	for _, name := range names {
		all[strings.TrimSuffix(path.Base(name), ".html")] = template.Must(template.Must(shared.Clone()).ParseFS(files, name))
	}
	return all
})

// functions are available in all templates.
var functions = template.FuncMap{
	"path": pathTo, "topicURL": topicURL, "groupURL": groupURL, "subjectURL": subjectURL, "recordURL": recordURL, "asset": assetURL,
	"count": formatCount, "bytes": formatBytes, "rate": formatRate, "duration": formatDuration, "time": formatTime,
	"plural": plural, "prose": prose, "flags": flagSpans, "words": words, "join": strings.Join,
	"list":     func(items ...any) []any { return items },
	"sections": func() []link { return sections }, "topicTabs": func() []link { return topicTabs },
	"accessTabs": func() []link { return accessTabs }, "ranges": func() []string { return ranges },
}
