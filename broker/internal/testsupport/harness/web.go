package harness

import (
	"crypto/tls"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// AnyWeb serves the console and the schema registry on a free port. WebPassword is the password that Login sets.
const (
	AnyWeb      = "web.listeners=http://127.0.0.1:0"
	WebPassword = "correct-horse-battery"
)

// A Visitor sends requests to a web listener, and follows no redirects.
type Visitor struct {
	T      testing.TB
	origin string
	Header http.Header
	client *http.Client
}

// Visit returns an anonymous visitor. It uses HTTPS if config is not nil.
func Visit(t testing.TB, address string, config *tls.Config) *Visitor {
	transport := &http.Transport{TLSClientConfig: config}
	t.Cleanup(transport.CloseIdleConnections)
	v := &Visitor{T: t, origin: "http://" + address, Header: http.Header{}, client: &http.Client{Transport: transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}
	if config != nil {
		v.origin = "https://" + address
	}
	return v
}

// Visitor returns an anonymous visitor of the broker's web listener.
func (b *Broker) Visitor() *Visitor { return Visit(b.T, b.WebAddr().String(), nil) }

// With returns a visitor that also sends pairs of headers and values.
func (v Visitor) With(pairs ...string) *Visitor {
	v.Header = v.Header.Clone()
	for i := 0; i < len(pairs); i += 2 {
		v.Header.Set(pairs[i], pairs[i+1])
	}
	return &v
}

// As returns a visitor that sends basic authentication.
func (v *Visitor) As(user, password string) *Visitor {
	r := http.Request{Header: http.Header{}}
	r.SetBasicAuth(user, password)
	return v.With("Authorization", r.Header.Get("Authorization"))
}

// A WebPage is a response with its body.
type WebPage struct {
	*http.Response
	T    testing.TB
	HTML string
}

// Get requests a page.
func (v *Visitor) Get(path string) WebPage { return v.Send(http.MethodGet, path, "") }

// Post submits a form, given pairs of fields and values.
func (v *Visitor) Post(path string, pairs ...string) WebPage {
	return v.With("Content-Type", "application/x-www-form-urlencoded").Send(http.MethodPost, path, WebQuery(pairs...))
}

// Submit is Post, and then applies the form's preview if it has one.
func (v *Visitor) Submit(path string, pairs ...string) WebPage {
	v.T.Helper()
	p := v.Post(path, pairs...)
	if plan := p.Field("plan"); plan != "" {
		return v.Post(path, append(slices.Clone(pairs), "plan", plan)...)
	}
	return p
}

// Field returns the value of a hidden field, or "".
func (p WebPage) Field(name string) string {
	return p.Link(regexp.MustCompile(`name="` + name + `" value="([^"]*)"`))
}

// Follow returns the page that a response redirects to, or else the response.
func (p WebPage) Follow(v *Visitor) WebPage {
	if p.StatusCode != http.StatusSeeOther {
		return p
	}
	return v.Get(p.Header.Get("Location"))
}

// Send sends any request, and reads the whole response.
func (v *Visitor) Send(method, path, body string) WebPage {
	v.T.Helper()
	req, err := http.NewRequestWithContext(v.T.Context(), method, v.origin+path, strings.NewReader(body))
	if err != nil {
		v.T.Fatal(err)
	}
	req.Header, req.Host = v.Header, v.Header.Get("Host")
	resp, err := v.client.Do(req)
	if err != nil {
		v.T.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		v.T.Fatal(err)
	}
	return WebPage{resp, v.T, string(text)}
}

// WebQuery encodes pairs of names and values.
func WebQuery(pairs ...string) string {
	q := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		q.Set(pairs[i], pairs[i+1])
	}
	return q.Encode()
}

// FormURL returns the URL of a form, given pairs of subjects and values.
func FormURL(name string, pairs ...string) string {
	return "/console/forms/" + name + "?" + WebQuery(pairs...)
}

// HTMLTag matches markup and a page's head, and htmlLink the URLs that a page refers to.
var (
	HTMLTag  = regexp.MustCompile(`(?s)<head>.*</head>|<[^>]*>`)
	htmlLink = regexp.MustCompile(`\b(?:href|src|action)="([^"]*)"`)
)

// Text returns what a reader sees, with single spaces.
func (p WebPage) Text() string {
	return strings.Join(strings.Fields(html.UnescapeString(HTMLTag.ReplaceAllString(p.HTML, " "))), " ")
}

// Links returns every URL that the page refers to.
func (p WebPage) Links() (all []string) {
	for _, m := range htmlLink.FindAllStringSubmatch(p.HTML, -1) {
		all = append(all, html.UnescapeString(m[1]))
	}
	return all
}

// Want checks the status, and that the page shows each text.
func (p WebPage) Want(status int, texts ...string) WebPage {
	p.T.Helper()
	shown := p.Text()
	if p.StatusCode != status {
		p.T.Errorf("%s %s: status %d, want %d: %.1000s", p.Request.Method, p.Request.URL, p.StatusCode, status, shown)
	}
	for _, text := range texts {
		if !strings.Contains(shown, text) {
			p.T.Errorf("%s %s lacks %q: %.2000s", p.Request.Method, p.Request.URL, text, shown)
		}
	}
	return p
}

// WebBroker has a console, and a plaintext listener whose anonymous clients are super users.
type WebBroker struct {
	*SASLBroker
	Root *admin.Client
}

// StartWeb starts a WebBroker on an in-memory disk.
func StartWeb(t *testing.T, set ...string) WebBroker {
	t.Helper()
	b := StartSASL(t, MemDir(t), append([]string{AnyWeb, "offsets.topic.num.partitions=1"}, set...)...)
	return WebBroker{b, Connect(t, b.Endpoint)}
}

// Login creates a user with ACLs, each written as "allow read topic orders".
func (b WebBroker) Login(user string, acls ...string) *Visitor {
	b.T.Helper()
	var rules []admin.ACL
	for _, a := range acls {
		w := strings.SplitN(a, " ", 4)
		rules = append(rules, admin.ACL{Principal: "User:" + user, Host: "*", Pattern: "LITERAL",
			Permission: w[0], Operation: w[1], Resource: w[2], Name: w[3]})
	}
	if _, err := b.Root.CreateACLs(b.T.Context(), rules); err != nil {
		b.T.Fatal(err)
	}
	b.CreateUser(user, WebPassword, kadm.ScramSha256)
	return b.Visitor().As(user, WebPassword)
}

// SeedTopic creates a topic of one partition with a record for each value, and returns its ID.
func (b WebBroker) SeedTopic(name string, values ...string) string {
	b.T.Helper()
	made, err := b.Root.CreateTopics(b.T.Context(), admin.NewTopic{Partitions: 1, Replication: 1}, name)
	if err == nil && len(values) > 0 {
		_, err = b.Root.Produce(b.T.Context(), admin.ProduceOptions{Topic: name, Layout: `%v\n`}, strings.NewReader(strings.Join(values, "\n")+"\n"))
	}
	if err != nil {
		b.T.Fatal(err)
	}
	return made[0].ID
}

// SeedGroup creates a group with one committed offset.
func (b WebBroker) SeedGroup(group, topic string, offset int64) {
	b.T.Helper()
	if err := b.Root.ResetOffsets(b.T.Context(), group, []admin.OffsetReset{{Topic: topic, To: offset}}); err != nil {
		b.T.Fatal(err)
	}
}

// SeedDeadLetters creates an empty topic, a share group of the same name, and the topic dlq.NAME with the letters of n
// jobs, which belong to the partitions in turn.
func (b WebBroker) SeedDeadLetters(name string, partitions, n int) {
	b.T.Helper()
	ctx := b.T.Context()
	must := func(_ any, err error) {
		b.T.Helper()
		if err != nil {
			b.T.Fatal(err)
		}
	}
	must(b.Root.CreateTopics(ctx, admin.NewTopic{Partitions: int32(partitions), Replication: 1}, name))
	must(b.Root.CreateTopics(ctx, admin.NewTopic{Partitions: 1, Replication: 1,
		Settings: map[string]string{"errors.deadletterqueue.group.enable": "true"}}, "dlq."+name))
	must(nil, b.Root.ResetShareOffsets(ctx, name, []admin.OffsetReset{{Topic: name}}))
	must(b.Root.AlterSettings(ctx, admin.Resource{Group: name}, map[string]string{"errors.deadletterqueue.topic.name": "dlq." + name}, nil, false))

	var letters []*kgo.Record
	for i := range n {
		letter := &kgo.Record{Topic: "dlq." + name, Key: []byte("k"), Value: fmt.Append(nil, "job ", i)}
		for field, value := range map[string]any{"topic": name, "partition": i % partitions, "offset": i / partitions, "group": name,
			"delivery.count": 1, "message": "rejected"} {
			letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: "__dlq.errors." + field, Value: fmt.Append(nil, value)})
		}
		letters = append(letters, letter)
	}
	must(nil, b.Client().ProduceSync(ctx, letters...).FirstErr())
}

// Link returns the URL that a pattern captures, or "".
func (p WebPage) Link(pattern *regexp.Regexp) string {
	if m := pattern.FindStringSubmatch(p.HTML); m != nil {
		return html.UnescapeString(m[1])
	}
	return ""
}

// Shows waits until a page has all the texts.
func (v *Visitor) Shows(path string, texts ...string) (p WebPage) {
	v.T.Helper()
	defer func() {
		if v.T.Failed() {
			v.T.Logf("%s: %.3000s", path, p.Text())
		}
	}()
	testenv.Eventually(v.T, fmt.Sprintf("%s shows %q", path, texts), func() bool {
		p = v.Get(path)
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(p.Text(), text) })
	})
	return p
}
