package broker_test

import (
	"crypto/tls"
	"html"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/twmb/franz-go/pkg/kadm"
)

const (
	anyWeb      = "web.listeners=http://127.0.0.1:0"
	webPassword = "correct-horse-battery"
)

// A visitor sends requests to a web listener, and follows no redirects.
type visitor struct {
	t      testing.TB
	origin string
	header http.Header
	client *http.Client
}

// visit returns an anonymous visitor. It uses HTTPS if config is not nil.
func visit(t testing.TB, address string, config *tls.Config) *visitor {
	transport := &http.Transport{TLSClientConfig: config}
	t.Cleanup(transport.CloseIdleConnections)
	v := &visitor{t: t, origin: "http://" + address, header: http.Header{}, client: &http.Client{Transport: transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}
	if config != nil {
		v.origin = "https://" + address
	}
	return v
}

func (b *inProcess) visitor() *visitor { return visit(b.t, b.WebAddr().String(), nil) }

// with returns a visitor that also sends pairs of headers and values.
func (v visitor) with(pairs ...string) *visitor {
	v.header = v.header.Clone()
	for i := 0; i < len(pairs); i += 2 {
		v.header.Set(pairs[i], pairs[i+1])
	}
	return &v
}

func (v *visitor) as(user, password string) *visitor {
	r := http.Request{Header: http.Header{}}
	r.SetBasicAuth(user, password)
	return v.with("Authorization", r.Header.Get("Authorization"))
}

// A webPage is a response with its body.
type webPage struct {
	*http.Response
	t    testing.TB
	html string
}

func (v *visitor) get(path string) webPage { return v.send(http.MethodGet, path, "") }

func (v *visitor) post(path string, pairs ...string) webPage {
	return v.with("Content-Type", "application/x-www-form-urlencoded").send(http.MethodPost, path, webQuery(pairs...))
}

func (v *visitor) send(method, path, body string) webPage {
	v.t.Helper()
	req, err := http.NewRequestWithContext(v.t.Context(), method, v.origin+path, strings.NewReader(body))
	if err != nil {
		v.t.Fatal(err)
	}
	req.Header, req.Host = v.header, v.header.Get("Host")
	resp, err := v.client.Do(req)
	if err != nil {
		v.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		v.t.Fatal(err)
	}
	return webPage{resp, v.t, string(text)}
}

func webQuery(pairs ...string) string {
	q := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		q.Set(pairs[i], pairs[i+1])
	}
	return q.Encode()
}

// formURL returns the URL of a form, given pairs of subjects and values.
func formURL(name string, pairs ...string) string {
	return "/console/forms/" + name + "?" + webQuery(pairs...)
}

var (
	htmlTag  = regexp.MustCompile(`(?s)<head>.*</head>|<[^>]*>`)
	htmlLink = regexp.MustCompile(`\b(?:href|src|action)="([^"]*)"`)
)

// text returns what a reader sees, with single spaces.
func (p webPage) text() string {
	return strings.Join(strings.Fields(html.UnescapeString(htmlTag.ReplaceAllString(p.html, " "))), " ")
}

// links returns every URL that the page refers to.
func (p webPage) links() (all []string) {
	for _, m := range htmlLink.FindAllStringSubmatch(p.html, -1) {
		all = append(all, html.UnescapeString(m[1]))
	}
	return all
}

// want checks the status, and that the page shows each text.
func (p webPage) want(status int, texts ...string) webPage {
	p.t.Helper()
	shown := p.text()
	if p.StatusCode != status {
		p.t.Errorf("%s %s: status %d, want %d: %.1000s", p.Request.Method, p.Request.URL, p.StatusCode, status, shown)
	}
	for _, text := range texts {
		if !strings.Contains(shown, text) {
			p.t.Errorf("%s %s lacks %q: %.2000s", p.Request.Method, p.Request.URL, text, shown)
		}
	}
	return p
}

// webBroker has a console, and a plaintext listener whose anonymous clients are super users.
type webBroker struct {
	*saslBroker
	root *admin.Client
}

func startWeb(t *testing.T, set ...string) webBroker {
	t.Helper()
	b := startSASL(t, memDir(t), append([]string{anyWeb, "offsets.topic.num.partitions=1"}, set...)...)
	return webBroker{b, connect(t, b.addr)}
}

// login creates a user with ACLs, each written as "allow read topic orders".
func (b webBroker) login(user string, acls ...string) *visitor {
	b.t.Helper()
	var rules []admin.ACL
	for _, a := range acls {
		w := strings.SplitN(a, " ", 4)
		rules = append(rules, admin.ACL{Principal: "User:" + user, Host: "*", Pattern: "LITERAL",
			Permission: w[0], Operation: w[1], Resource: w[2], Name: w[3]})
	}
	if _, err := b.root.CreateACLs(b.t.Context(), rules); err != nil {
		b.t.Fatal(err)
	}
	b.user(user, webPassword, kadm.ScramSha256)
	return b.visitor().as(user, webPassword)
}

// topic creates a topic of one partition with a record for each value, and returns its ID.
func (b webBroker) topic(name string, values ...string) string {
	b.t.Helper()
	made, err := b.root.CreateTopics(b.t.Context(), admin.NewTopic{Partitions: 1, Replication: 1}, name)
	if err == nil && len(values) > 0 {
		_, err = b.root.Produce(b.t.Context(), admin.ProduceOptions{Topic: name, Layout: `%v\n`}, strings.NewReader(strings.Join(values, "\n")+"\n"))
	}
	if err != nil {
		b.t.Fatal(err)
	}
	return made[0].ID
}

// commit creates a group with one committed offset.
func (b webBroker) commit(group, topic string, offset int64) {
	b.t.Helper()
	if err := b.root.ResetOffsets(b.t.Context(), group, []admin.OffsetReset{{Topic: topic, To: offset}}); err != nil {
		b.t.Fatal(err)
	}
}
