package mirror

import (
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// policyOf parses "FALLBACK; PERMISSION USER OPERATION TOPIC[@HOST]; …". A topic that ends in - is a prefix.
func policyOf(t *testing.T, text string) policy {
	if text == "none" {
		return policy{}
	}
	parts, acls := strings.Split(text, ";"), map[acl]bool{}
	for _, part := range parts[1:] {
		words := strings.Fields(part)
		a := acl{Principal: "User:" + words[1], Resource: kmsg.ACLResourceTypeTopic, Pattern: kmsg.ACLResourcePatternTypeLiteral}
		if a.Name, a.Host, _ = strings.Cut(words[3], "@"); a.Host == "" {
			a.Host = "*"
		}
		if strings.HasSuffix(a.Name, "-") {
			a.Pattern = kmsg.ACLResourcePatternTypePrefixed
		} else if a.Name == mirrorID {
			a.Resource = kmsg.ACLResourceTypeTransactionalId
		}
		if a.Permission.UnmarshalText([]byte(words[0])) != nil || a.Operation.UnmarshalText([]byte(words[2])) != nil {
			t.Fatal(part)
		}
		acls[a] = true
	}
	return newPolicy(acls, parts[0], "")
}

func TestCompareAccess(t *testing.T) {
	const app = "; allow app all t-1"
	for name, c := range map[string]struct {
		source, target string
		renamed        bool
		missing        []string
		want           string // in the differences; none if empty
	}{
		"equal":                        {source: app, target: app},
		"equal by a prefix":            {source: app, target: "; allow app read t-; allow * write *"},
		"another prefix":               {source: app, target: "; allow app all u-", want: "READ for User:app"},
		"the source hides its default": {source: "", target: "false", want: "to READ or WRITE"},
		"the source allows everyone":   {source: "true", target: "false; allow app read t-1", want: "application to WRITE"},
		"the source has no authorizer": {source: "none", target: "false", want: "having no authorizer"},
		"ACLs replace an open source":  {source: "none", target: app},
		"both allow everyone":          {source: "true", target: "true"},
		"an ACL closes the target":     {source: "true", target: "true; allow ops describe *", want: "to READ or WRITE"},
		"only superusers on both":      {source: "false", target: "false"},
		"only the target is open":      {source: "false", target: "true", want: "every principal"},
		"the target has no authorizer": {source: "true", target: "none"},
		"the mirror is no application": {source: "", target: "; allow m all *; allow m write " + mirrorID, want: "to READ or WRITE"},
		"the target denies":            {source: app, target: app + "; deny * write t-", want: "WRITE for User:app"},
		"the target denies one user":   {source: "; allow * read t-1", target: "; allow * read t-1; deny bob all *", want: "READ for User:bob"},
		"the target denies one host":   {source: app, target: app + "; deny * all *@10.0.0.1", want: "User:app from 10.0.0.1"},
		"both deny":                    {source: app + "; deny app write *", target: "; allow app read t-1"},
		"both deny everyone":           {source: app + "; deny * write t-1", target: app + "; deny * write t-1", want: "no application may WRITE"},
		"both deny the only user":      {source: app + "; deny app read t-", target: app + "; deny app read t-", want: "no application may READ"},
		"both deny another user":       {source: app + "; deny bob all *", target: app + "; deny bob all *"},
		"both hide it":                 {source: app + "; deny * describe t-", target: app + "; deny * describe t-", want: "may READ or WRITE"},
		"a DENY closes both":           {source: "true; deny * write t-1", target: "true; deny * write t-1", want: "may READ or WRITE"},
		"renamed":                      {source: app, target: "; allow new all t-1", renamed: true},
		"renamed, and only read":       {source: app, target: "; allow new read t-1", renamed: true, want: "application to WRITE"},
		"a user is missing":            {source: app, target: app, missing: []string{"app"}, want: "user create app"},
		"an unrelated user is missing": {source: app, target: app, missing: []string{"other"}},
	} {
		comparison := accessComparison{policyOf(t, c.source), policyOf(t, c.target), !c.renamed, c.missing}
		err := verdict(comparison.compare([]resource{{kmsg.ACLResourceTypeTopic, "t-1"}}))
		if (err != nil) != (c.want != "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestDeniedProducerIsNamed(t *testing.T) {
	p := policyOf(t, "; allow ops all *; allow app all t-1; deny app write t-1; deny bob write *")
	got := accessComparison{p, p, true, nil}.compare(topicResources([]string{"t-1"}))[0]
	if got.Result != Note || !strings.Contains(got.Detail, "WRITE for User:app;") {
		t.Error(got)
	}
}

func TestCompareBrokers(t *testing.T) {
	of := func(timeout, create string) settings {
		return settings{"transaction.max.timeout.ms": {value: timeout}, "auto.create.topics.enable": {value: create}}
	}
	if err := verdict(compareBrokers(of("900", "false"), of("3600", "true"), nil)); err != nil {
		t.Errorf("a more lenient target: %v", err)
	}
	if got := compareBrokers(of("3600", "true"), of("900", "false"), nil); len(got) != 2 || got[0].Result != Differs || got[1].Result != Differs {
		t.Errorf("a stricter target: %v", got)
	}
	for timeout, differs := range map[string]bool{"900000": false, "60000": true} {
		if got := compareBrokers(nil, of(timeout, "true"), permanentf("refused")); got[0].Result != Note || (verdict(got) != nil) != differs {
			t.Errorf("a source that refuses, and a timeout of %s: %v", timeout, got)
		}
	}
}

func TestWaivers(t *testing.T) {
	for text, want := range map[string]string{
		"access":                 "[differs waived waived ok]",
		"access:topic/*":         "[differs waived differs ok]",
		"setting:*/retention.ms": "[waived differs differs ok]",
		"setting:other*":         "[differs differs differs ok]",
		"settings":               "the kinds of checks are",
		"access:":                "give KIND",
		"access:[":               "give KIND",
	} {
		checks := []Check{
			{Kind: "setting", Name: "t/retention.ms", Result: Differs}, {Kind: "access", Name: "topic/t", Result: Differs},
			{Kind: "access", Name: "group/g", Result: Differs}, {Kind: "access", Name: "*", Result: OK},
		}
		w, err := ParseWaiver(text)
		for i, c := range checks {
			checks[i] = checkRow{severity: severities{fails}}.judge(c, forOnce, Options{Waivers: []Waiver{w}})
		}
		if got := fmt.Sprint([]string{checks[0].Result, checks[1].Result, checks[2].Result, checks[3].Result}, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// An ACL for a group or a role counts only where clients can have one.
func TestCompareAccessOfGroups(t *testing.T) {
	plain := settings{"commit.log.file.bytes": {}}
	withGroups := settings{"commit.log.file.bytes": {}, "listener.name.x." + groupsClaim: {value: "groups"}}
	for name, c := range map[string]struct {
		principal      string
		permission     kmsg.ACLPermissionType
		source, target settings
		differs        bool
	}{
		"both have groups":    {"Group:payments", kmsg.ACLPermissionTypeAllow, withGroups, withGroups, false},
		"the target has none": {"Group:payments", kmsg.ACLPermissionTypeAllow, withGroups, plain, true},
		"nor their denials":   {"Group:interns", kmsg.ACLPermissionTypeDeny, withGroups, plain, true},
		"neither has groups":  {"Group:payments", kmsg.ACLPermissionTypeAllow, plain, plain, false},
		"a role":              {"RedpandaRole:payments", kmsg.ACLPermissionTypeAllow, nil, withGroups, true},
	} {
		granted := readOrders
		granted.Principal, granted.Permission = c.principal, c.permission
		source := newPolicy(map[acl]bool{readOrders: true, granted: true}, "false", "")
		target := source
		source.types, target.types = principalTypes(c.source), principalTypes(c.target)
		err := verdict(accessComparison{source, target, true, nil}.compare(topicResources([]string{"orders"})))
		if (err != nil) != c.differs {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCompareTransactions(t *testing.T) {
	of := func(producer int64) listing {
		return listing{ListedTransactions: kadm.ListedTransactions{"app": {TxnID: "app", ProducerID: producer}}}
	}
	failed := listing{err: kafka.ErrOmitted}
	if len(compareTransactions(failed, of(0))) != 1 || len(compareTransactions(of(0), failed)) != 1 ||
		len(compareTransactions(failed, failed)) != 1 || len(compareTransactions(failed, of(1<<44))) != 0 {
		t.Error("a failed listing is a difference if it may hide the same producer ID")
	}
	if len(compareTransactions(of(0), of(0))) != 1 || len(compareTransactions(of(0), of(1<<44))) != 0 {
		t.Error("only the same producer ID is a difference")
	}
}
