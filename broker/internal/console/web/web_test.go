package web

import (
	"context"
	"io/fs"
	"log/slog"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/base/fair"
	"github.com/streambus/streambus/broker/internal/base/httpd"
	"github.com/streambus/streambus/broker/internal/console/observe"
	"github.com/streambus/streambus/broker/internal/registry"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/wire/schema"
)

func TestFormats(t *testing.T) {
	for _, c := range [][2]string{
		{formatCount(int64(math.MaxInt64)), "9,223,372,036,854,775,807"}, {formatCount(999), "999"}, {formatCount(int32(1000)), "1,000"},
		{formatCount(0.25), "0.3"}, {formatCount(1234.5678), "1,235"}, {formatCount(-1), unknown}, {formatCount(math.NaN()), unknown},
		{formatBytes(0), "0 B"}, {formatBytes(999), "999 B"}, {formatBytes(999_999), "1 MB"}, {formatBytes(41_260_000), "41.3 MB"},
		{formatBytes(int64(math.MaxInt64)), "9.2 EB"}, {formatRate(float32(2500)), "2.5 kB/s"}, {formatRate(-1.0), unknown},
		{formatDuration(4200 * time.Microsecond), "4.2 ms"}, {formatDuration(190 * time.Second), "3m 10s"},
		{formatDuration(7 * 24 * time.Hour), "7d"}, {formatDuration(-1), unknown},
		{formatTime(time.Unix(0, 0).In(time.FixedZone("", 3600))), "1970-01-01 00:00:00 UTC"},
		{readable("retention.ms", "9223372036854775807"), ""}, {readable("retention.ms", "86400000"), "1d"},
		{samples{0, -1, 2, 4}.Sparkline(), "M0 19M66 10L100 1"}, {samples{0, 0}.Sparkline(), "M0 19L100 19"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
	const want = `{"end":5,"lines":[{"Label":"in","Values":[null,0,0.00123,4.13e7]}],"step":5,"unit":"B/s"}`
	if got, err := (chart{"", "", "B/s", time.Unix(5, 0), 5 * time.Second, []line{{"in", samples{-1, 0, 0.001234, 41_260_000}}}}).JSON(); got != want {
		t.Errorf("got %s, %v", got, err)
	}
}

func FuzzEscapeInvisible(f *testing.F) {
	for _, seed := range []string{"plain\n\ttext", "é👩‍💻\ufffd", "a\u202eb\u2066", "\x1b[2J\r\x7f\u0085", "\xff\xe2\x80"} {
		f.Add([]byte(seed))
	}
	hidden := func(c rune) bool {
		return c != '\n' && c != '\t' && unicode.In(c, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		out := string(escapeInvisible(in))
		clean := utf8.Valid(in) && !strings.ContainsFunc(string(in), hidden)
		if !utf8.ValidString(out) || strings.ContainsFunc(out, hidden) || clean != (out == string(in)) || len(out) > 4*len(in) {
			t.Errorf("%q became %q", in, out)
		}
	})
}

// A command that is copied from a page passes each name unchanged, and runs nothing else.
func TestCommandsSurviveTheShell(t *testing.T) {
	names := []string{"orders", "", "a b", "it's", "$(echo no); `echo no` *", "two\nlines", `back\slash`, "\u202e\x1b'\\é\xff", "!!"}
	script := `printf '[%s]'`
	for _, name := range names {
		script += " " + string(escapeInvisible([]byte(quote(name))))
	}
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("no bash in PATH")
	}
	if out, err := exec.Command("bash", "-c", script).Output(); string(out) != "["+strings.Join(names, "][")+"]" {
		t.Errorf("%s printed %q, %v", script, out, err)
	}
	if got := streambus("group delete", "--yes").flag("--timeout", "", "1s").String(); got != "streambus group delete --timeout 1s -- --yes" {
		t.Error(got)
	}
	if line := streambus("group delete", "-g").flag("--a", "it's -- ", "\x01' -- ").String(); line[endOfFlags(line):] != " -- -g" {
		t.Errorf("%s has flags up to %d", line, endOfFlags(line))
	}
}

// W6: a spreadsheet neither runs a cell nor changes an ID.
func TestCellsStayText(t *testing.T) {
	for _, cell := range []string{"=1+1", " @SUM(A1)", "+49 30", "-2", "\tx", "'quoted", "007", "9223372036854775807", "12e3",
		"1.10", "1-2", "12/24", "10:30", "1,000", "50%", "(5)", "true", "SEPT2"} {
		if got := asText(cell); got != "'"+cell {
			t.Errorf("%q became %q", cell, got)
		}
	}
	for _, cell := range []string{"", "0", "4711", "a=b", `{"a":1}`, "o-4711", "4 orders", "may"} {
		if got := asText(cell); got != cell {
			t.Errorf("%q became %q", cell, got)
		}
	}
}

func TestOnlyStringsGetQuotes(t *testing.T) {
	for _, c := range []struct {
		kind                   schema.Type
		definition, text, want string
	}{
		{schema.Avro, `"string"`, `4711`, `"4711"`},
		{schema.Avro, `"string"`, `"a"`, `"a"`},
		{schema.Avro, `{"type":"string","avro.java.string":"String"}`, `4711`, `"4711"`},
		{schema.Avro, `"string"`, `[eu] a`, `"[eu] a"`},
		{schema.Avro, `["null","string"]`, `a`, `"a"`},
		{schema.Avro, `"long"`, `4711`, `4711`},
		{schema.JSON, `{"type":"string"}`, `a`, `"a"`},
		{schema.JSON, `{"type":"object"}`, `id: 1`, `id: 1`},
	} {
		if got := asDocument(c.text, &registry.Schema{Type: c.kind, Text: c.definition}); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

// Each form's command uses a subcommand and flags that the program has.
func TestCommandsAreDocumented(t *testing.T) {
	reference, err := os.ReadFile("../../../../docs/reference/cli.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range forms {
		v := values{}
		for _, name := range f.subject {
			v[name] = map[string]string{"permission": "deny", "resource": "group", "entity": "user=<default>"}[name]
			if v[name] == "" {
				v[name] = "X"
			}
		}
		for _, x := range f.fields {
			v[x.Name] = "X"
			if x.Options != nil {
				v[x.Name] = x.Options[0]
			}
		}
		command := f.command(v)
		subcommand := regexp.MustCompile(`streambus( [a-z][a-z-]*\b)+( |$)`).FindString(command)
		_, section, found := strings.Cut(string(reference), "## `"+strings.TrimSpace(subcommand)+"`\n")
		section, _, _ = strings.Cut(section, "\n## ")
		for _, flag := range regexp.MustCompile(` --[a-z-]+`).FindAllString(command, -1) {
			found = found && regexp.MustCompile(flag+`\s`).MatchString(section)
		}
		if !found {
			t.Errorf("form %s: the reference does not describe %s", f.name, command)
		}
	}
}

func TestParseEntity(t *testing.T) {
	for _, e := range []admin.Entity{{"user": "CN=a,O=b"}, {"user": ""}, {"client-id": "a,b=c", "user": "CN=a,O=b"}, {"ip": "::1"}, {"client-id": "", "user": "a"}} {
		if got := parseEntity(e.String()); !maps.Equal(got, e) {
			t.Errorf("%v became %v", e, got)
		}
	}
}

// W12: a request over the limit is refused at once, and the slots are free again afterwards.
func TestTooManyRequests(t *testing.T) {
	c := &console{Options: Options{Permissions: func(context.Context) *acl.View { return acl.AllowAll }, Logger: slog.New(slog.DiscardHandler),
		Observer: func(context.Context) observe.Client { return observe.Client{} }},
		slots: fair.NewSlots(maxRequests)}
	entered, release := make(chan struct{}, maxRequests+1), make(chan struct{})
	h := c.handler(route{handle: func(*request) (any, error) {
		entered <- struct{}{}
		<-release
		return redirect("/console/"), nil
	}})
	get := func() *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", "/console/", nil))
		return w
	}
	var wg sync.WaitGroup
	for range maxRequests {
		wg.Go(func() { get() })
		<-entered
	}
	if w := get(); w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" || !strings.Contains(w.Body.String(), "already serving 16") {
		t.Errorf("over the limit: %d %s", w.Code, w.Body)
	}
	wg.Go(func() { // another user still gets a slot
		admin := httpd.WithCaller(t.Context(), httpd.Caller{Principal: "User:admin", Mechanism: "PLAIN"})
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequestWithContext(admin, "GET", "/console/", nil))
		if w.Code != http.StatusSeeOther {
			t.Errorf("another user: %d", w.Code)
			entered <- struct{}{}
		}
	})
	<-entered
	close(release)
	wg.Wait()
	if w := get(); w.Code != http.StatusSeeOther {
		t.Errorf("afterwards: %d", w.Code)
	}
}

// W6, W7: nothing in this package can turn data into markup, code, a file name or a connection.
func TestSourcesCannotExecuteData(t *testing.T) {
	forbidden := regexp.MustCompile(`\t"(os|os/exec|text/template)"|` +
		`template\.(HTML|JS|CSS|URL|Srcset)|\b(net|tls)\.Dial|http\.(Get|Post|Client|NewRequest|ServeFile)\b|` +
		`innerHTML|outerHTML|insertAdjacentHTML|document\.write|\beval\(|new Function|<script>|<style|\s(on[a-z]+|style)="`)
	err := filepath.WalkDir(".", func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || strings.HasSuffix(path, "_test.go") || path == "doc.go" {
			return err
		}
		text, err := os.ReadFile(path)
		if found := forbidden.Find(text); found != nil {
			t.Errorf("%s uses %s", path, found)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestRoutesHaveTemplatesAndSectionsHaveIcons(t *testing.T) {
	for _, r := range allRoutes(false) {
		if page := templates()[r.template]; r.template != "" && (page == nil || page.Lookup("title") == nil || page.Lookup("content") == nil) {
			t.Errorf("%s: template %q is missing, or lacks a title or content", r.pattern, r.template)
		}
	}
	for _, s := range sections {
		var icon strings.Builder
		if err := templates()["error"].ExecuteTemplate(&icon, "icon", s.Label); err != nil || strings.Contains(icon.String(), `d=""`) {
			t.Errorf("section %s has no icon: %v", s.Label, err)
		}
	}
}
