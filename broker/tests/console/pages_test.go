package console

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

// crawl calls check for every kind of page that links lead to, and so also covers pages that are added later. Each must
// load, and refer only to the console.
func crawl(v *harness.Visitor, check func(harness.WebPage)) {
	v.T.Helper()
	seen := map[string]bool{}
	for queue := []string{"/console/"}; len(queue) > 0; queue = queue[1:] {
		p := v.Get(queue[0]).Want(http.StatusOK)
		if !strings.HasPrefix(p.Header.Get("Content-Type"), "text/html") {
			continue
		}
		check(p)
		for _, link := range p.Links() {
			u, err := url.Parse(link)
			if err != nil || !strings.HasPrefix(link, "/console/") && !strings.HasPrefix(link, "#") {
				v.T.Fatalf("%s refers to %q", queue[0], link)
			}
			kind := u.Path + " " + u.Query().Get("name")
			if !seen[kind] && u.Path != "" && u.Path != "/console/login" {
				seen[kind], queue = true, append(queue, link)
			}
		}
	}
}

// W5, W6, W10: names and records are only ever text, and browsing changes nothing.
func TestConsoleShowsMarkupAsText(t *testing.T) {
	t.Parallel()
	const markup = "'\"><x-injected onload=alert(1)>\u202e\x1b"
	b := harness.StartWeb(t)
	b.SeedTopic("orders")
	c := b.Client(kgo.ClientID(markup), kgo.ConsumerGroup(markup+"/../"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: []byte(markup), Value: []byte(markup),
		Headers: []kgo.RecordHeader{{Key: markup, Value: []byte(markup)}}}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := c.PollFetches(harness.Context(t)).Err(); err != nil {
		t.Fatal(err)
	}
	b.SeedGroup("billing", "orders", 0)
	b.SeedGroup("..", "orders", 0)
	b.Login(markup, "allow read group "+markup).Get("/console/topics/orders/settings").Want(http.StatusForbidden, "x-injected")
	v := b.Visitor()
	v.Post(harness.FormURL("set-quota"), "client-id", markup, "user", markup, "value", "1MB").Want(http.StatusSeeOther)

	escaped := 0
	check := func(p harness.WebPage) {
		if strings.Contains(p.HTML, "<x-injected") || strings.Contains(p.HTML, `'">`) || strings.ContainsAny(p.HTML, "\u202e\x1b") {
			t.Errorf("%s has unescaped data: %s", p.Request.URL, p.HTML)
		}
		if strings.Contains(p.Text(), `<x-injected onload=alert(1)>\u202e\x1b`) {
			escaped++
		}
	}
	before := stateOf(b)
	crawl(v, check)
	for _, path := range []string{"/topics/" + url.PathEscape(markup), "/topics/missing", "/topics/missing/settings", "/brokers/" + url.PathEscape(markup),
		"/topics?" + harness.WebQuery("q", markup, "sort", markup, "page", markup, "done", markup),
		"/access/check?" + harness.WebQuery("user", markup, "operation", "read", "resource", "group", "name", markup)} {
		check(v.Get("/console" + path))
	}
	check(v.Post(harness.FormURL("create-topic"), "name", markup, "settings", markup).Want(http.StatusBadRequest))
	check(v.Post(harness.FormURL("produce", "topic", "missing"), "value", markup).Want(http.StatusNotFound))
	if escaped < 8 {
		t.Errorf("only %d pages show the markup", escaped)
	}
	if after := stateOf(b); after != before {
		t.Errorf("browsing changed the cluster from\n%s\nto\n%s", before, after)
	}

	// Such names survive the way through a page's links.
	for _, link := range v.Get("/console/access/quotas").Links() {
		if strings.Contains(link, "remove-quota") {
			v.Post(link).Want(http.StatusSeeOther)
		}
	}
	v.Get("/console/access/quotas").Want(http.StatusOK, "No quotas")
}

func TestConsoleForms(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	v, id := b.Visitor(), b.SeedTopic("orders", "a", "b", "c")
	const maxInt64 = "9223372036854775807"

	t.Run("64-bit integers", func(t *testing.T) {
		v.Post(harness.FormURL("topic-setting", "topic", "orders", "id", id, "key", "retention.bytes"), "value", maxInt64).
			Follow(v).Want(200, "Changed topic orders", maxInt64)
		b.SeedGroup("far", "orders", 1<<63-1)
		v.Post(harness.FormURL("reset-offsets", "group", "far"), "to", "start").Want(200, "9,223,372,036,854,775,807")
	})

	t.Run("reset commits what the preview showed", func(t *testing.T) {
		b.SeedGroup("billing", "orders", 1)
		reset := harness.FormURL("reset-offsets", "group", "billing")
		p := v.Post(reset, "to", "end").Want(200, "Lag billing orders 0 1 3 0", "streambus group reset-offsets billing --to end --execute")
		plan := p.Field("plan")
		v.Post(harness.FormURL("produce", "topic", "orders"), "value", "d").Want(303)
		v.Post(reset, "to", "end", "plan", plan).Want(303)
		if lags, err := b.Root.Lags(t.Context(), "billing"); err != nil || lags[0].Committed != 3 || lags[0].Lag != 1 {
			t.Errorf("after the reset: %v, %v", lags, err)
		}
		v.Post(reset, "to", "end", "plan", "orders").Want(400, "malformed")
		v.Post(reset, "to", "yesterday").Want(400, "invalid position")
	})

	t.Run("a stale page cannot change a re-created topic", func(t *testing.T) {
		old := b.SeedTopic("again")
		remove := harness.FormURL("delete-topic", "topic", "again", "id", old)
		reset := harness.FormURL("reset-offsets", "group", "billing")
		plan := v.Post(reset, "to", "end", "topics", "again").Field("plan")
		v.Submit(remove).Want(400, "Type the topic's name")
		v.Submit(remove, "confirm", "agai").Want(400)
		v.Post(harness.FormURL("delete-topic", "topic", "again", "id", id), "confirm", "again").Want(409)
		v.Submit(remove, "confirm", "again").Want(303)
		b.SeedTopic("again", "kept")
		v.Post(remove, "confirm", "again").Want(409, "created again")
		v.Post(harness.FormURL("trim-topic", "topic", "again", "id", old), "confirm", "again", "before", "end").Want(409)
		v.Post(harness.FormURL("topic-setting", "topic", "again", "id", old, "key", "retention.ms"), "value", "1").Want(409)
		v.Post(reset, "to", "end", "plan", plan).Want(409)
		v.Get("/console/topics/again/partitions").Want(200, "Offsets 1 ")
	})

	t.Run("produce preserves each byte", func(t *testing.T) {
		b.SeedTopic("exact")
		for _, fields := range [][]string{
			{"value", "plain"}, {"key", "k", "value", "a:b", "headers", "h=1\r\nh=2"}, {"key", "a:b", "value", "two\r\nlines"},
			{"key", "gone", "tombstone", "on"}, {"key", "00", "key-encoding", "hex", "value", "ff 0a", "encoding", "hex"}, {},
		} {
			v.Post(harness.FormURL("produce", "topic", "exact"), fields...).Want(303)
		}
		v.Post(harness.FormURL("produce", "topic", "exact"), "value", "f", "encoding", "hex").Want(400, "hexadecimal")
		v.Post(harness.FormURL("produce", "topic", "exact"), "partition", "1").Want(400, "does not exist")
		var got []string
		for c := b.Client(kgo.ConsumeTopics("exact")); len(got) < 6; {
			fetches := c.PollFetches(harness.Context(t))
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			fetches.EachRecord(func(r *kgo.Record) {
				text := map[bool]string{true: "null"}[r.Key == nil] + string(r.Key) + "=" + map[bool]string{true: "null"}[r.Value == nil] + string(r.Value)
				for _, h := range r.Headers {
					text += " " + h.Key + string(h.Value)
				}
				got = append(got, text)
			})
		}
		if want := "null=plain|k=a:b h1 h2|a:b=two\nlines|gone=null|\x00=\xff\n|null="; strings.Join(got, "|") != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})

	t.Run("errors keep the input", func(t *testing.T) {
		v.Post(harness.FormURL("create-topic"), "name", "orders").Want(400, "already exists", "streambus topic create orders")
		v.Post(harness.FormURL("create-topic"), "name", "wide", "replication", "70000").Want(400, "from 0 to 32767")
		v.Post(harness.FormURL("create-topic"), "name", "x", "settings", "retention.mss=1").Want(400, "retention.mss",
			"--config retention.mss=1")
		v.Post(harness.FormURL("create-topic")).Want(400, "Name is required")
		v.Post(harness.FormURL("delete-topic"), "confirm", "").Want(400, "lacks the parameter")
		if p := v.Post(harness.FormURL("create-user"), "user", "a\nb", "password",
			harness.WebPassword).Want(400); strings.Contains(p.HTML, harness.WebPassword) {
			t.Error("the form repeats the password")
		}
	})

	t.Run("an ACL whose principal lacks its type can be deleted", func(t *testing.T) {
		stored := admin.ACL{Principal: "spiffe://example.org/cart", Permission: "allow", Operation: "read", Resource: "topic",
			Name: "orders", Pattern: "literal", Host: "*"}
		if _, err := b.Root.CreateACLs(t.Context(), []admin.ACL{stored}); err != nil {
			t.Fatal(err)
		}
		v.Submit(harness.FormURL("delete-acl", "principal", stored.Principal, "permission", "allow", "operation", "read", "resource", "topic",
			"name", "orders", "pattern", "literal", "host", "*"))
		if acls, err := b.Root.ACLs(t.Context(), stored); err != nil || len(acls) > 0 {
			t.Errorf("%v, %v", acls, err)
		}
	})

	t.Run("a filter that matches several ACLs shows them first", func(t *testing.T) {
		b.Login("reader", "allow read topic orders", "allow write topic orders")
		v.Post(harness.FormURL("delete-acl", "principal", "User:reader", "permission", "allow", "operation", "any", "resource", "topic",
			"name", "orders", "pattern", "literal", "host", "*")).Want(200, "This will delete 2 ACLs")
		if acls, err := b.Root.ACLs(t.Context(), admin.ACL{Principal: "User:reader"}); len(acls) != 2 {
			t.Errorf("%v, %v", acls, err)
		}
	})

	t.Run("controls name the missing permission", func(t *testing.T) {
		viewer := b.Login("viewer", "allow describe topic orders")
		viewer.Get("/console/topics/orders/partitions").
			Want(200, "Produce (needs write on topic orders)", "Delete topic (needs delete on topic orders)", "Size –")
		for _, path := range []string{"/", "/brokers/1", "/topics", "/groups"} {
			viewer.Get("/console" + path).Want(200)
		}
		if denial := regexp.MustCompile(`access denied.*User:viewer.*`).FindString(b.Logs.String()); denial != "" {
			t.Errorf("pages that refresh themselves fill the audit log: %s", denial)
		}
	})

	t.Run("an address in the input is only text", func(t *testing.T) { // W7
		mock, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			t.Fatal(err)
		}
		defer mock.Close()
		address := "http://" + mock.Addr().String() + "/"
		v.Post(harness.FormURL("produce", "topic", "orders"), "key", address, "value", `{"$ref":"`+address+`"}`, "headers",
			"url="+address).Want(303)
		v.Post(harness.FormURL("create-acl"), "principal", "x", "name", address, "host", mock.Addr().String())
		v.Post(harness.FormURL("create-topic"), "name", address).Want(400)
		v.Get("/console/brokers/" + mock.Addr().String()).Want(404)
		v.Get("/console/topics/orders?"+harness.WebQuery("q", `"`+address+`"`)).Want(200, "1 match")
		own, err := net.Dial("tcp", mock.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer own.Close()
		first, err := mock.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer first.Close()
		if first.RemoteAddr().String() != own.LocalAddr().String() {
			t.Error("the broker connected to the address")
		}
	})

	t.Run("oversized body", func(t *testing.T) {
		v.Post(harness.FormURL("produce", "topic", "orders"), "value", strings.Repeat("x", 2<<20)).Want(413, "2 MiB")
	})
}

// Any broker shows the whole cluster as the user, and says what it cannot show (W9).
// Every tab of a topic has its totals, and the overview counts what the list of topics shows.
func TestConsoleTotals(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	b.SeedTopic("orders", "one", "two", "three")
	b.SeedGroup("billing", "orders", 0) // This creates an internal topic.
	v := b.Visitor()
	v.Get("/console/topics?internal=1").Want(http.StatusOK, "__consumer_offsets")
	v.Get("/console/").Want(http.StatusOK, "Partitions 1 in 1 topic ")

	sizes, err := b.Root.PartitionSizes(t.Context())
	harness.Must(t, err)
	for _, tab := range []string{"", "/partitions", "/groups", "/schema", "/settings", "/access"} {
		v.Get("/console/topics/orders"+tab).Want(http.StatusOK, fmt.Sprintf("3 offsets · %d B · 1 partition ·", sizes["orders"][0]))
	}
	// The size needs a permission on the cluster.
	b.Login("reader", "allow read topic orders").Get("/console/topics/orders").Want(http.StatusOK, "3 offsets · 1 partition ·")
}

func TestConsoleInCluster(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, harness.AnyWeb, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found=true", "offsets.topic.num.partitions=3")
	v := c.Brokers[0].Visitor()
	v.Post(harness.FormURL("create-topic"), "name", "orders", "partitions", "3").Want(303)
	for _, partition := range []string{"0", "1", "2"} {
		v.Post(harness.FormURL("produce", "topic", "orders"), "value", "x", "partition", partition).Want(303)
	}
	shows := func(v *harness.Visitor, path string, texts ...string) {
		t.Helper()
		for _, text := range texts {
			testenv.Eventually(t, path+" shows "+text, func() bool { return strings.Contains(v.Get(path).Text(), text) })
		}
	}
	for _, b := range c.Brokers {
		shows(b.Visitor(), "/console/topics/orders/partitions", "Offsets 3 ", "Broker 1", "Broker 2", "Broker 3")
	}
	shows(v, "/console/", "3 of 3 brokers online")

	// The leader, not the broker with the console, enforces the ACLs.
	for _, acl := range [][]string{{"operation", "describe"}, {"operation", "write", "permission", "deny"}} {
		v.Post(harness.FormURL("create-acl"), append(acl, "principal", "*", "name", "orders")...).Want(303)
	}
	for _, b := range c.Brokers {
		shows(b.Visitor(), "/console/topics/orders/partitions", "needs write on topic orders")
	}
	for _, partition := range []string{"0", "1", "2"} {
		v.Post(harness.FormURL("produce", "topic", "orders"), "value", "x", "partition", partition).Want(403)
	}
	for _, b := range c.Brokers {
		b.WantLog("principal=User:ANONYMOUS", "listener=web", "write", "orders")
	}

	c.Brokers[2].Stop()
	shows(v, "/console/", "Broker 3 is down", "Broker 3 Offline", "lacks the data of broker 3")
	shows(v, "/console/topics", "3 under-replicated")
	shows(v, "/console/topics/orders/partitions", "3 out of sync")
	v.Get("/console/brokers/3").Want(200, "Offline")
}
