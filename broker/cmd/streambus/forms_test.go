package main

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/console/web"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
)

// A formCase gives a form and its command the same input. Items are separated by "|", so that they keep their spaces.
type formCase struct {
	form, subjects, fields string
	command, stdin         string
	want                   string // texts that both show
	fails                  bool
	nothing                bool // matches, so the command fails without --if-exists
}

var formCases = []formCase{
	{form: "create-topic", fields: "name| orders |partitions| 13 |settings|retention.ms = 7d\n retention.bytes=1.5 GB ",
		command: "topic|create| orders |--partitions| 13 |--config|retention.ms = 7d|--config| retention.bytes=1.5 GB ", want: "orders 13 1"},
	{form: "create-topic", fields: "name|x|settings|retention.ms=1 2h", command: "topic|create|x|--config|retention.ms=1 2h",
		want: "retention.ms", fails: true},
	{form: "add-partitions", subjects: "topic|orders", fields: "total|14 ", command: "topic|add-partitions|orders |--total|14 ", want: "has_14_partitions"},
	{form: "produce", subjects: "topic|orders", fields: "value| one |partition| 1|headers|source = console ", stdin: " one \n",
		command: "topic|produce|orders |--partition| 1|--header|source = console ", want: "orders 1 1 0 0"},
	{form: "produce", subjects: "topic|orders", fields: "value|twelve|partition|12", stdin: "twelve\n",
		command: "topic|produce|orders|--partition|12", want: "orders 12 1 0 0"},
	{form: "topic-setting", subjects: "topic|orders|key|segment.ms", fields: "value| 1d 12h ",
		command: "topic|alter|orders|--set|segment.ms= 1d 12h ", want: "segment.ms set"},
	{form: "topic-setting", subjects: "topic|latest|key|cleanup.policy", fields: "value|compact ",
		command: "topic|alter|latest|--set|cleanup.policy=compact ", want: "cleanup.policy set"},

	{form: "reset-offsets", subjects: "group|billing", fields: "to| end |topics|orders-1, orders-2\norders: 3 4",
		command: "group|reset-offsets|billing |--to| end |--topic|orders-1, orders-2|--topic|orders: 3 4|--execute", want: "Reset 4 offsets|billing orders 1 - 1 0"},
	{form: "delete-offsets", subjects: "group|billing", fields: "topics|jobs |confirm|billing",
		command: "group|delete-offsets|billing|--topic|jobs |-y", want: "Nothing was deleted", nothing: true},
	{form: "delete-offsets", subjects: "group|billing", fields: "topics|orders:1 9|confirm|billing ",
		command: "group|delete-offsets| billing|--topic|orders:1 9|-y", want: "Deleted 1 committed offset"},
	{form: "delete-group", subjects: "group|billing", fields: "confirm| billing", command: "group|delete| billing|-y", want: "with 4 committed offsets"},
	{form: "redrive", subjects: "group|jobs", fields: "topic|jobs |letters| 0:0 0:2",
		command: "group|redrive|jobs |--topic|jobs |--letters| 0:0 0:2", want: "Redrove 2 jobs|1 pending dead letter left"},
	{form: "redrive", subjects: "group|jobs", fields: "letters|0:9", command: "group|redrive|jobs|--letters|0:9",
		want: "Nothing was redriven", nothing: true},
	{form: "redrive", subjects: "group|jobs", command: "group|redrive|jobs", want: "Redrove 1 job"},
	{form: "redrive", subjects: "group|jobs", command: "group|redrive|jobs", want: "Nothing was redriven"},

	{form: "trim-topic", subjects: "topic|orders", fields: "before|1|confirm|orders", command: "topic|trim|orders|--before|1|-y",
		want: "nothing was deleted|orders-0 (end offset 0)", fails: true},
	{form: "trim-topic", subjects: "topic|orders", fields: "before|-7d |confirm|orders", command: "topic|trim|orders|--before|-7d |-y",
		want: "Nothing was deleted", nothing: true},
	{form: "trim-topic", subjects: "topic|orders", fields: "before| end|partitions|1 2|confirm|orders",
		command: "topic|trim|orders:1 2|--before| end|-y", want: "Deleted 1 record in 2 partitions|orders 1 1 1"},
	{form: "trim-topic", subjects: "topic|latest", fields: "before|end|confirm|latest", command: "topic|trim|latest|--before|end|-y",
		want: "cleanup.policy is compact", fails: true},
	{form: "delete-topic", subjects: "topic|latest", fields: "confirm|latest ", command: "topic|delete|latest |-y", want: "Deleted the topic latest with 2 records"},

	{form: "register-schema", fields: `subject|pay-value |schema|"string"`, stdin: `"string"`,
		command: "schema|register|pay-value |-|--type|avro", want: "pay-value 1 1 AVRO"},
	{form: "check", fields: `subject|pay-value |schema|"int"`, stdin: `"int"`, command: "schema|check|pay-value |-|--type|avro",
		want: "not compatible", fails: true},
	{form: "check", fields: `subject|pya-value|schema|"int"`, stdin: `"int"`, command: "schema|check|pya-value|-|--type|avro", want: "No such subject", nothing: true},
	{form: "delete-schema", subjects: "subject|pay-value", fields: "version| 1 |permanent|on|confirm|pay-value",
		command: "schema|delete|pay-value |--version| 1 |--permanent|-y", want: "Deleted 1 version of pay-value permanently"},

	{form: "create-user", fields: "user|root |password| secret ", stdin: " secret \n", command: "user|create|root |--password-file|-", want: "root SCRAM"},
	{form: "password", subjects: "user|root", fields: "password|other", stdin: "other\n", command: "user|password|root |--password-file|-", want: "root SCRAM"},
	{form: "create-acl", fields: "principal|svc:billing |operation|read|name|sales ",
		command: "acl|create|--allow|svc:billing |--operation|read|--topic|sales ", want: "User:svc:billing * ALLOW READ TOPIC sales LITERAL"},
	{form: "create-acl", fields: "principal|root|permission|deny|operation|read|name|sal*",
		command: "acl|create|--deny|root|--operation|read|--topic|sal*", want: "matched literally|matches no request"},
	{form: "create-acl", fields: "principal|root|operation|read|name|sales,secret", command: "acl|create|--allow|root|--operation|read|--topic|sales,secret",
		want: "matches no request"},
	{form: "create-acl", fields: "principal|user:al|operation|read|name|sales", command: "acl|create|--allow|user:al|--operation|read|--topic|sales",
		want: "a principal has the form"},
	{form: "create-acl", fields: "principal|root|operation|read|name|sales|host|nonsense",
		command: "acl|create|--allow|root|--operation|read|--topic|sales|--host|nonsense", want: "is not an IP address"},
	{form: "delete-acl", subjects: "principal|User:svc:billing|permission|allow|operation|read|resource|topic|name|sales|pattern|literal|host|*",
		command: "acl|delete|--allow|svc:billing |--topic| sales|-y", want: "Deleted 1 ACL"},
	{form: "delete-acl", subjects: "principal|User:nobody|permission|allow|operation|read|resource|topic|name|sales|pattern|literal|host|*",
		command: "acl|delete|--allow|nobody|-y", want: "no ACL matches", nothing: true},
	{form: "delete-user", subjects: "user|root", fields: "confirm|root", command: "user|delete|root |-y", want: "last super user|3 ACLs still name"},

	{form: "set-quota", fields: "client-id| app |value| 0.5 kB/s", command: "cluster|quotas|set|--client-id| app |producer_byte_rate = 0.5 kB/s",
		want: "client-id=app producer_byte_rate 500 set"},
	{form: "remove-quota", subjects: "entity|client-id=app|key|producer_byte_rate", command: "cluster|quotas|remove|--client-id|app |producer_byte_rate",
		want: "500 removed"},
	{form: "remove-quota", subjects: "entity|client-id=app|key|producer_byte_rate", command: "cluster|quotas|remove|--client-id|app|producer_byte_rate",
		want: "Nothing was removed", nothing: true},
}

// Every form and its command, each on a broker of its own, show the same results and leave the same state.
func TestFormsMatchTheirCommands(t *testing.T) {
	for _, pattern := range web.Patterns() {
		isCovered := func(c formCase) bool { return strings.HasSuffix(pattern, "/"+c.form) }
		if strings.HasPrefix(pattern, "POST ") && !slices.ContainsFunc(formCases, isCovered) {
			t.Errorf("the route %s has no case", pattern)
		}
	}
	start := func() harness.WebBroker {
		b := harness.StartWeb(t, "super.users=User:ANONYMOUS;User:root")
		b.SeedTopic("latest", "a", "b")
		b.SeedGroup("billing", "latest", 1)
		b.SeedDeadLetters("jobs", 1, 3)
		return b
	}
	byForm, byCommand := start(), start()

	for _, c := range formCases {
		page := c.submit(byForm)
		if c.nothing {
			if _, err := runCommand(byCommand, c.command, c.stdin); !errors.Is(err, errNothingMatched) || exitCode(err) != exitFailure {
				t.Errorf("%s: %v", c.command, err)
			}
			c.command += "|--if-exists"
		}
		printed, err := runCommand(byCommand, c.command, c.stdin)
		if (err != nil) != c.fails {
			t.Fatalf("%s: %v\n%s", c.command, err, printed)
		}
		for _, want := range items(c.want) {
			if !strings.Contains(page, normalized(want)) || !strings.Contains(normalized(printed), normalized(want)) {
				t.Errorf("%s: both must show %q:\n%s\n%s", c.command, want, page, printed)
			}
		}
		for line := range strings.Lines(printed) {
			isHeading, isVerdict := line == strings.ToUpper(line), c.form == "check"
			if !isHeading && !isVerdict && !strings.Contains(page, normalized(line)) {
				t.Errorf("%s: the form does not show %q:\n%s", c.command, line, page)
			}
		}
	}

	for command, want := range map[string]string{
		"config|get|--topic|orders":                            "retention.bytes 1500000000 .* retention.ms 604800000 .* segment.ms 129600000",
		"topic|consume|orders|--from|start|-e|--layout|%p=%v;": "12=twelve;", "topic|list": "orders 14", "group|list": "jobs",
		"acl|list": "sal", "user|list": "user", "cluster|quotas": "entity",
	} {
		a, _ := runCommand(byForm, command, "")
		b, _ := runCommand(byCommand, command, "")
		if normalized(a) != normalized(b) || !regexp.MustCompile(want).MatchString(normalized(a)) {
			t.Errorf("%s must match %q. After the forms:\n%s\nAfter the commands:\n%s", command, want, a, b)
		}
	}
}

// submit returns the text of the form's preview and result.
func (c formCase) submit(b harness.WebBroker) string {
	subjects := items(c.subjects)
	if len(subjects) > 0 && subjects[0] == "topic" {
		topics, err := b.Root.TopicsHealth(b.T.Context(), subjects[1])
		if err != nil {
			b.T.Fatal(err)
		}
		subjects = append(subjects, "id", topics[0].ID)
	}
	v, url := b.Visitor(), harness.FormURL(c.form, subjects...)
	if c.form == "check" {
		url = "/console/schema/check"
	}
	page, preview := v.Post(url, items(c.fields)...), ""
	if plan := page.Field("plan"); plan != "" {
		preview, page = page.Text(), v.Post(url, append(items(c.fields), "plan", plan)...)
	}
	return normalized(preview + " " + page.Follow(v).Text())
}

// runCommand returns all that a command prints, with its error.
func runCommand(b harness.WebBroker, command, stdin string) (string, error) {
	var out bytes.Buffer
	root := rootCommand()
	root.SetArgs(append(items(command), "--bootstrap-server", b.Endpoint, "--timeout", harness.Timeout.String()))
	root.SetIn(strings.NewReader(stdin))
	root.SetOut(&out)
	root.SetErr(&out)
	err := root.Execute()
	if err != nil {
		fmt.Fprintln(&out, strings.TrimPrefix(err.Error(), admin.ErrOptions.Error()+": "))
	}
	return out.String(), err
}

func items(list string) []string {
	return strings.FieldsFunc(list, func(c rune) bool { return c == '|' })
}

var timesAndIDs = regexp.MustCompile(`\d{4}-\d\d-\d\dT\S+|(?m: [\w-]{22}(?: |$))`)

// normalized removes what differs between two brokers, and between the styles of a page and a terminal.
func normalized(text string) string {
	text = strings.NewReplacer("`", " ", "–", "-", ";SCRAM", " SCRAM").Replace(timesAndIDs.ReplaceAllString(text, " "))
	return strings.ToLower(strings.Join(strings.Fields(text), " "))
}
