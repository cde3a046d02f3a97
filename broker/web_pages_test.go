package broker_test

import (
	"html"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

// crawl calls check for every kind of page that links lead to, and so also covers pages that are added later. Each must
// load, and refer only to the console.
func (v *visitor) crawl(check func(webPage)) {
	v.t.Helper()
	seen := map[string]bool{}
	for queue := []string{"/console/"}; len(queue) > 0; queue = queue[1:] {
		p := v.get(queue[0]).want(http.StatusOK)
		if !strings.HasPrefix(p.Header.Get("Content-Type"), "text/html") {
			continue
		}
		check(p)
		for _, link := range p.links() {
			u, err := url.Parse(link)
			if err != nil || !strings.HasPrefix(link, "/console/") && !strings.HasPrefix(link, "#") {
				v.t.Fatalf("%s refers to %q", queue[0], link)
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
	b := startWeb(t)
	b.topic("orders")
	c := b.client(kgo.ClientID(markup), kgo.ConsumerGroup(markup+"/../"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: []byte(markup), Value: []byte(markup),
		Headers: []kgo.RecordHeader{{Key: markup, Value: []byte(markup)}}}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := c.PollFetches(within(t, testTimeout)).Err(); err != nil {
		t.Fatal(err)
	}
	b.commit("billing", "orders", 0)
	b.commit("..", "orders", 0)
	b.login(markup, "allow read group "+markup).get("/console/topics/orders/settings").want(http.StatusForbidden, "x-injected")
	v := b.visitor()
	v.post(formURL("set-quota"), "client-id", markup, "user", markup, "value", "1MB").want(http.StatusSeeOther)

	escaped := 0
	check := func(p webPage) {
		if strings.Contains(p.html, "<x-injected") || strings.Contains(p.html, `'">`) || strings.ContainsAny(p.html, "\u202e\x1b") {
			t.Errorf("%s has unescaped data: %s", p.Request.URL, p.html)
		}
		if strings.Contains(p.text(), `<x-injected onload=alert(1)>\u202e\x1b`) {
			escaped++
		}
	}
	before := b.state()
	v.crawl(check)
	for _, path := range []string{"/topics/" + url.PathEscape(markup), "/topics/missing", "/topics/missing/settings", "/brokers/" + url.PathEscape(markup),
		"/topics?" + webQuery("q", markup, "sort", markup, "page", markup, "done", markup),
		"/access/check?" + webQuery("user", markup, "operation", "read", "resource", "group", "name", markup)} {
		check(v.get("/console" + path))
	}
	check(v.post(formURL("create-topic"), "name", markup, "settings", markup).want(http.StatusBadRequest))
	check(v.post(formURL("produce", "topic", "missing"), "value", markup).want(http.StatusNotFound))
	if escaped < 8 {
		t.Errorf("only %d pages show the markup", escaped)
	}
	if after := b.state(); after != before {
		t.Errorf("browsing changed the cluster from\n%s\nto\n%s", before, after)
	}

	// Such names survive the way through a page's links.
	for _, link := range v.get("/console/access/quotas").links() {
		if strings.Contains(link, "remove-quota") {
			v.post(link).want(http.StatusSeeOther)
		}
	}
	v.get("/console/access/quotas").want(http.StatusOK, "No quotas")
}

func TestConsoleForms(t *testing.T) {
	t.Parallel()
	b := startWeb(t)
	v, id := b.visitor(), b.topic("orders", "a", "b", "c")
	const maxInt64 = "9223372036854775807"

	t.Run("64-bit integers", func(t *testing.T) {
		v.post(formURL("topic-setting", "topic", "orders", "id", id, "key", "retention.bytes"), "value", maxInt64).want(303)
		v.get("/console/topics/orders/settings?done=topic-setting").want(200, "The setting was changed.", maxInt64)
		b.commit("far", "orders", 1<<63-1)
		v.post(formURL("reset-offsets", "group", "far"), "to", "start").want(200, "9,223,372,036,854,775,807")
	})

	t.Run("reset commits what the preview showed", func(t *testing.T) {
		b.commit("billing", "orders", 1)
		reset := formURL("reset-offsets", "group", "billing")
		p := v.post(reset, "to", "end").want(200, "Lag after orders 0 1 3 0", "streambus group reset-offsets billing --to end --execute")
		plan := html.UnescapeString(regexp.MustCompile(`name="plan" value="([^"]*)"`).FindStringSubmatch(p.html)[1])
		v.post(formURL("produce", "topic", "orders"), "value", "d").want(303)
		v.post(reset, "to", "end", "plan", plan).want(303)
		if lags, err := b.root.Lags(t.Context(), "billing"); err != nil || lags[0].Committed != 3 || lags[0].Lag != 1 {
			t.Errorf("after the reset: %v, %v", lags, err)
		}
		v.post(reset, "to", "end", "plan", "orders").want(400, "malformed")
		v.post(reset, "to", "yesterday").want(400, "invalid position")
	})

	t.Run("a stale page cannot change a re-created topic", func(t *testing.T) {
		old := b.topic("again")
		remove := formURL("delete-topic", "topic", "again", "id", old)
		v.post(remove).want(400, "Type the topic's name")
		v.post(remove, "confirm", "agai").want(400)
		v.post(formURL("delete-topic", "topic", "again", "id", id), "confirm", "again").want(409)
		v.post(remove, "confirm", "again").want(303)
		b.topic("again", "kept")
		v.post(remove, "confirm", "again").want(409, "created again")
		v.post(formURL("trim-topic", "topic", "again", "id", old), "confirm", "again", "before", "end").want(409)
		v.post(formURL("topic-setting", "topic", "again", "id", old, "key", "retention.ms"), "value", "1").want(409)
		v.post(formURL("reset-offsets", "group", "billing"), "to", "end", "plan", "again "+old+" 0 0").want(409)
		v.get("/console/topics/again/partitions").want(200, "Records 1 ")
	})

	t.Run("produce preserves each byte", func(t *testing.T) {
		b.topic("exact")
		for _, fields := range [][]string{
			{"value", "plain"}, {"key", "k", "value", "a:b", "headers", "h=1\r\nh=2"}, {"key", "a:b", "value", "two\r\nlines"},
			{"key", "gone", "tombstone", "on"}, {"key", "00", "key-encoding", "hex", "value", "ff 0a", "encoding", "hex"}, {},
		} {
			v.post(formURL("produce", "topic", "exact"), fields...).want(303)
		}
		v.post(formURL("produce", "topic", "exact"), "value", "f", "encoding", "hex").want(400, "hexadecimal")
		v.post(formURL("produce", "topic", "exact"), "partition", "1").want(400, "does not exist")
		var got []string
		for c := b.client(kgo.ConsumeTopics("exact")); len(got) < 6; {
			fetches := c.PollFetches(within(t, testTimeout))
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
		v.post(formURL("create-topic"), "name", "orders").want(400, "already exists", "streambus topic create orders")
		v.post(formURL("create-topic"), "name", "wide", "replication", "70000").want(400, "from 0 to 32767")
		v.post(formURL("create-topic"), "name", "x", "settings", "retention.mss=1").want(400, "retention.mss", "--config retention.mss=1")
		v.post(formURL("create-topic")).want(400, "Name is required")
		v.post(formURL("delete-topic"), "confirm", "").want(400, "lacks the parameter")
		if p := v.post(formURL("create-user"), "user", "a\nb", "password", webPassword).want(400); strings.Contains(p.html, webPassword) {
			t.Error("the form repeats the password")
		}
	})

	t.Run("an ACL whose principal lacks its type can be deleted", func(t *testing.T) {
		stored := admin.ACL{Principal: "spiffe://example.org/cart", Permission: "allow", Operation: "read", Resource: "topic",
			Name: "orders", Pattern: "literal", Host: "*"}
		if _, err := b.root.CreateACLs(t.Context(), []admin.ACL{stored}); err != nil {
			t.Fatal(err)
		}
		v.post(formURL("delete-acl", "principal", stored.Principal, "permission", "allow", "operation", "read", "resource", "topic",
			"name", "orders", "pattern", "literal", "host", "*"))
		if acls, err := b.root.ACLs(t.Context(), stored); err != nil || len(acls) > 0 {
			t.Errorf("%v, %v", acls, err)
		}
	})

	t.Run("deleting an ACL deletes only one", func(t *testing.T) {
		b.login("reader", "allow read topic orders", "allow write topic orders")
		v.post(formURL("delete-acl", "principal", "User:reader", "permission", "allow", "operation", "any", "resource", "topic",
			"name", "orders", "pattern", "literal", "host", "*")).want(400)
		if acls, err := b.root.ACLs(t.Context(), admin.ACL{Principal: "User:reader"}); len(acls) != 2 {
			t.Errorf("%v, %v", acls, err)
		}
	})

	t.Run("controls name the missing permission", func(t *testing.T) {
		viewer := b.login("viewer", "allow describe topic orders")
		viewer.get("/console/topics/orders/partitions").
			want(200, "Produce (needs write on topic orders)", "Delete topic (needs delete on topic orders)", "Size –")
		for _, path := range []string{"/", "/brokers/1", "/topics", "/groups"} {
			viewer.get("/console" + path).want(200)
		}
		if denial := regexp.MustCompile(`access denied.*User:viewer.*`).FindString(b.logs.String()); denial != "" {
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
		v.post(formURL("produce", "topic", "orders"), "key", address, "value", `{"$ref":"`+address+`"}`, "headers", "url="+address).want(303)
		v.post(formURL("create-acl"), "principal", "x", "name", address, "host", mock.Addr().String())
		v.post(formURL("create-topic"), "name", address).want(400)
		v.get("/console/brokers/" + mock.Addr().String()).want(404)
		v.get("/console/topics/orders?"+webQuery("q", `"`+address+`"`)).want(200, "1 match")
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
		v.post(formURL("produce", "topic", "orders"), "value", strings.Repeat("x", 2<<20)).want(413, "2 MiB")
	})
}

// Any broker shows the whole cluster as the user, and says what it cannot show (W9).
func TestConsoleInCluster(t *testing.T) {
	t.Parallel()
	c := startCluster(t, anyWeb, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found=true", "offsets.topic.num.partitions=3")
	v := c.brokers[0].visitor()
	v.post(formURL("create-topic"), "name", "orders", "partitions", "3").want(303)
	for _, partition := range []string{"0", "1", "2"} {
		v.post(formURL("produce", "topic", "orders"), "value", "x", "partition", partition).want(303)
	}
	shows := func(v *visitor, path string, texts ...string) {
		t.Helper()
		for _, text := range texts {
			testenv.Eventually(t, path+" shows "+text, func() bool { return strings.Contains(v.get(path).text(), text) })
		}
	}
	for _, b := range c.brokers {
		shows(b.visitor(), "/console/topics/orders/partitions", "Records 3 ", "Broker 1", "Broker 2", "Broker 3")
	}
	shows(v, "/console/", "3 of 3 brokers online")

	// The leader, not the broker with the console, enforces the ACLs.
	for _, acl := range [][]string{{"operation", "describe"}, {"operation", "write", "permission", "deny"}} {
		v.post(formURL("create-acl"), append(acl, "principal", "*", "name", "orders")...).want(303)
	}
	for _, b := range c.brokers {
		shows(b.visitor(), "/console/topics/orders/partitions", "needs write on topic orders")
	}
	for _, partition := range []string{"0", "1", "2"} {
		v.post(formURL("produce", "topic", "orders"), "value", "x", "partition", partition).want(403)
	}
	for _, b := range c.brokers {
		b.wantLog("principal=User:ANONYMOUS", "listener=web", "write", "orders")
	}

	c.brokers[2].stop()
	shows(v, "/console/", "Broker 3 is down", "Broker 3 Offline", "lacks the data of broker 3")
	shows(v, "/console/topics", "3 under-replicated")
	shows(v, "/console/topics/orders/partitions", "3 out of sync")
	v.get("/console/brokers/3").want(200, "Offline")
}
