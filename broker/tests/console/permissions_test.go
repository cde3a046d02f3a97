package console

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/console/web"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
)

// A routeCase says what a route needs. These are the permissions of the Kafka requests that do the same
// (docs/reference/kafka-api.md).
type routeCase struct {
	pattern string
	url     string
	needs   []string // each as "read topic orders"
	shows   string   // for a page: text that only a user with all of needs may see
	fields  []string // for a form: pairs of names and values
	logs    string   // for a form: its line in the audit log; empty if the Kafka API writes none
}

// open requests a route that changes nothing.
func (c routeCase) open(v *harness.Visitor) harness.WebPage {
	if c.fields != nil {
		return v.Post(c.url, c.fields...)
	}
	return v.Get(c.url)
}

// W1, W2, W11: a user with exactly the needed permissions succeeds, and a user with all but one of them does not.
func TestConsolePermissions(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	id, doomed := b.SeedTopic("orders", "first-record", "second-record"), b.SeedTopic("doomed")
	b.SeedGroup("billing", "orders", 1)
	b.SeedGroup("retired", "orders", 0)
	b.SeedGroup("moved", "orders", 0)
	newFailedQueue(t, b.Endpoint, "jobs", true, &admin.Record{Value: []byte("job")})
	const orderSchema = `{"type": "fixed", "name": "OrderID", "size": 1}`
	b.Login("author", "allow write topic orders").Post(harness.FormURL("register-schema"), "subject", "orders-value", "schema", orderSchema).
		Want(http.StatusSeeOther)
	b.Login("victim", "allow read topic ledger")
	if _, err := b.Root.AlterQuotas(t.Context(), admin.Entity{"client-id": "backfill"}, map[string]float64{"producer_byte_rate": 1e6}, nil, false); err != nil {
		t.Fatal(err)
	}
	const (
		describeTopic, describeGroup = "describe topic orders", "describe group billing"
		readTopic                    = "read topic orders"
		describe, alter              = "describe cluster kafka-cluster", "alter cluster kafka-cluster"
		describeConfigs              = "describe-configs cluster kafka-cluster"
		alterConfigs                 = "alter-configs cluster kafka-cluster"
	)
	page := func(pattern, url, shows string, needs ...string) routeCase {
		return routeCase{pattern: "GET " + pattern, url: "/console" + url, shows: shows, needs: needs}
	}
	form := func(name, subjects, fields, logs string, needs ...string) routeCase {
		return routeCase{pattern: "POST /forms/" + name, url: harness.FormURL(name, strings.Fields(subjects)...), needs: needs, logs: logs,
			fields: strings.FieldsFunc(fields, func(c rune) bool { return c == '|' })}
	}
	orders := "topic orders id " + id
	cases := []routeCase{
		page("/{$}", "/", "billing", describeGroup),
		page("/brokers/{broker}", "/brokers/1", "super.users", describeConfigs),
		page("/brokers/{broker}", "/brokers/1", "Quorum voter", describe),
		page("/topics", "/topics", "orders", describeTopic),
		page("/topics", "/topics", "billing", describeTopic, describeGroup),
		page("/topics/{topic}", "/topics/orders", "second-record", describeTopic, readTopic),
		page("/topics/{topic}/records/{partition}/{offset}", "/topics/orders/records/0/0", "first-record", describeTopic, readTopic),
		page("/topics/{topic}/records/{partition}/{offset}/{field}", "/topics/orders/records/0/0/value", "first-record", readTopic),
		page("/topics/{topic}/export", "/topics/orders/export?format=csv", "first-record", readTopic),
		page("/topics/{topic}/partitions", "/topics/orders/partitions", "Broker 1", describeTopic),
		page("/topics/{topic}/groups", "/topics/orders/groups", "billing", describeTopic, describeGroup),
		page("/topics/{topic}/settings", "/topics/orders/settings", "retention.ms", describeTopic, "describe-configs topic orders"),
		page("/topics/{topic}/access", "/topics/orders/access", "any address", describeTopic, describe),
		page("/groups", "/groups", "billing", describeGroup),
		page("/group", "/group?name=billing", "orders-0", describeGroup, describeTopic),
		page("/topics/{topic}/schema", "/topics/orders/schema", "OrderID", describeTopic),
		page("/schemas", "/schemas", "orders-value Avro", describeTopic),
		page("/schema", "/schema?subject=orders-value", "OrderID", describeTopic),
		page("/schema/check", "/schema/check?subject=orders-value", "OrderID", describeTopic),
		{pattern: "POST /schema/check", url: "/console/schema/check", fields: []string{"subject", "orders-value", "schema", `"int"`},
			shows: "OrderID", needs: []string{describeTopic}},
		page("/clients", "/clients", "streambus-cli", describe),
		page("/clients/load", "/clients/load", "streambus-cli", describe),
		page("/clients/refused", "/clients/refused", "User:lacking", describe),
		page("/access", "/access?q=ledger", "User:victim", describe),
		page("/access/users", "/access/users", "victim", describe),
		page("/access/quotas", "/access/quotas", "client-id=backfill producer_byte_rate 1 MB/s", describeConfigs),
		page("/access/check", "/access/check?user=victim&operation=read&resource=topic&name=ledger", "Yes", describe, describeConfigs),

		form("create-topic", "", "name|fresh", "topic created", "create topic fresh"),
		form("topic-setting", orders+" key retention.ms", "value|123456789", "settings altered", describeTopic, "alter-configs topic orders"),
		form("produce", "topic orders", "value|third-record|encoding|text", "", "write topic orders"),
		form("reset-offsets", "group billing", "to|end", "offsets", "read group billing", "read topic orders"),
		form("trim-topic", orders, "before|1|confirm|orders", "records deleted", "delete topic orders"),
		form("add-partitions", orders, "total|2", "partitions created", "alter topic orders"),
		form("delete-topic", "topic doomed id "+doomed, "confirm|doomed", "topic deleted", "delete topic doomed"),
		form("delete-offsets", "group moved", "topics|orders|confirm|moved", "offsets deleted", "delete group moved", "read topic orders"),
		form("delete-group", "group retired", "confirm|retired", "group deleted", "delete group retired"),
		form("redrive", "group jobs", "", "", "describe-configs group jobs", "describe group jobs", "read topic dlq.jobs",
			"create topic dlq.jobs.redriven", "write topic dlq.jobs.redriven", "write topic jobs", "read topic dlq.jobs.redriven"),
		form("register-schema", "", `subject|orders-key|schema|"int"`, "schema registered", "write topic orders"),
		form("delete-schema", "subject orders-key", "permanent|on|confirm|orders-key", "deleted", "delete topic orders"),
		form("create-user", "", "user|newcomer|password|"+harness.WebPassword, "credentials altered", alter),
		form("password", "user newcomer", "password|another-password", "credentials altered", alter),
		form("delete-user", "user newcomer", "confirm|newcomer", "credentials altered", alter),
		form("create-acl", "", "principal|victim|operation|produce|name|ledger", "ACL created", alter),
		form("delete-acl", "principal User:victim permission allow operation read resource topic name ledger pattern literal host *",
			"", "ACL deleted", alter),
		form("set-quota", "", "user|victim|value|5MB", "quotas altered", alterConfigs),
		form("remove-quota", "entity client-id=backfill key producer_byte_rate", "", "quotas altered", alterConfigs, describeConfigs),
	}
	for _, pattern := range web.Patterns() {
		submitted := strings.Replace(pattern, "GET /forms/", "POST /forms/", 1)
		if !slices.ContainsFunc(cases, func(c routeCase) bool { return c.pattern == submitted }) {
			t.Errorf("the route %s has no case", pattern)
		}
	}

	lacking := map[string]*harness.Visitor{}
	for i, c := range cases {
		var exact []string
		before := ""
		if c.shows == "" {
			before = stateOf(b)
		}
		for _, need := range c.needs {
			exact = append(exact, "allow "+need)
			if lacking[need] == nil {
				acls := []string{"allow all topic *", "allow all group *", "allow all cluster kafka-cluster", "deny " + need}
				if op, _, _ := strings.Cut(need, " topic "); op == "create" || op == "delete" {
					acls = append(acls, "deny "+op+" cluster kafka-cluster") // which would also do
				}
				lacking[need] = b.Login(fmt.Sprint("lacking", len(lacking)), acls...)
				if c.shows == "" {
					before = stateOf(b)
				}
			}
			if c.shows == "" {
				lacking[need].Submit(c.url, c.fields...).Want(http.StatusForbidden, "The ACLs do not allow this")
			} else if p := c.open(lacking[need]); strings.Contains(p.Text(), c.shows) {
				t.Errorf("without %s, %s shows %q: %s", need, c.url, c.shows, p.Text())
			}
		}
		if c.shows != "" {
			c.open(b.Login(fmt.Sprint("exact", i), exact...)).Want(http.StatusOK, c.shows)
			continue
		}
		b.Visitor().Get(c.url+"&"+harness.WebQuery(c.fields...)).Want(http.StatusOK, "streambus ")
		if stateOf(b) != before {
			t.Errorf("%s: a GET or a refused POST changed the cluster from\n%s\nto\n%s", c.url, before, stateOf(b))
		}
		user := b.Login(fmt.Sprint("exact", i), exact...)
		before = stateOf(b)
		user.Submit(c.url, c.fields...).Want(http.StatusSeeOther)
		if stateOf(b) == before && c.pattern != "POST /forms/password" {
			t.Errorf("%s changed nothing", c.url)
		}
		if c.logs != "" {
			b.WantLog(c.logs, fmt.Sprintf("principal=User:exact%d ", i), "listener=web")
		}
	}
}

// stateOf describes all that a form can change, but for passwords.
func stateOf(b harness.WebBroker) string {
	b.T.Helper()
	var out strings.Builder
	add := func(rows any, err error) {
		if err != nil {
			b.T.Fatal(err)
		}
		fmt.Fprintln(&out, rows)
	}
	ctx, c := b.T.Context(), harness.Connect(b.T, b.Endpoint) // a new client has no cached metadata
	defer c.Close()
	add(c.Topics(ctx, true))
	add(c.Partitions(ctx, "orders"))
	jobs, _ := c.Partitions(ctx, "jobs") // only some tests have a queue
	add(jobs, nil)
	add(c.Settings(ctx, admin.Resource{Topic: "orders"}, false))
	add(c.Groups(ctx))
	add(c.Lags(ctx, "billing"))
	add(c.Users(ctx))
	schemas, _ := c.Partitions(ctx, "_schemas") // the first change of the registry creates it, and each moves its end offset
	add(schemas, nil)
	add(c.ACLs(ctx, admin.ACL{}))
	add(c.Quotas(ctx, nil))
	return out.String()
}
