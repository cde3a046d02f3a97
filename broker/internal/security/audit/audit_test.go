package audit

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/security/acl"
)

func noRule() acl.Decision { return acl.Decision{} }

// A denial is logged at once, then as one count per minute until it stops.
func TestDenialsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		l := New(slog.New(slog.NewTextHandler(&out, nil)), false)
		alice, orders := Actor{Principal: "User:alice", Address: "10.0.0.1"}, Action{acl.Write, acl.Topic, "orders"}
		deny := func(n int) (lines string) {
			for range n {
				l.Denied(alice, "Produce", orders, noRule)
			}
			l.mu.Lock() // the timer also writes
			defer l.mu.Unlock()
			lines = out.String()
			out.Reset()
			return lines
		}
		lines := deny(5)
		for _, want := range []string{"access denied", "audit.principal=User:alice", "audit.address=10.0.0.1",
			"audit.request=Produce", "audit.count=1",
			`audit.allow_it="streambus acl create --allow User:alice --operation write --topic orders"`} {
			if !strings.Contains(lines, want) {
				t.Errorf("%s\nlacks %s", lines, want)
			}
		}
		if n := strings.Count(lines, "\n"); n != 1 {
			t.Errorf("%d lines", n)
		}
		time.Sleep(repeatInterval + time.Second)
		synctest.Wait()
		if lines = deny(1); strings.Count(lines, "\n") != 1 || !strings.Contains(lines, "audit.count=4") {
			t.Errorf("after a minute: %s", lines)
		}
		l.Close()
		if lines = deny(0); !strings.Contains(lines, "audit.count=1") {
			t.Errorf("at the end: %q", lines)
		}
		time.Sleep(3 * repeatInterval)
		synctest.Wait()
		if len(l.recent) > 0 || l.sweep != nil {
			t.Error("idle events were not dropped")
		}
		for a, n := range l.Denials {
			if a != (Action{Op: acl.Write, Type: acl.Topic}) || n != 6 {
				t.Errorf("%d denials of %v", n, a)
			}
		}
	})
}

// Many distinct denials use bounded memory and are still counted.
func TestDenialsAreBounded(t *testing.T) {
	var out strings.Builder
	l := New(slog.New(slog.NewTextHandler(&out, nil)), false)
	for i := range 3 * maxTracked {
		l.Denied(Actor{Principal: "User:scanner"}, "Metadata",
			Action{acl.Describe, acl.Topic, fmt.Sprint(i, strings.Repeat("x", 1000))}, noRule)
	}
	if len(l.recent) > maxTracked {
		t.Errorf("%d entries are tracked", len(l.recent))
	}
	l.Close()
	if lines := out.String(); !strings.Contains(lines, "audit.count=2000") || len(lines) > maxTracked*(2*maxText+500) {
		t.Errorf("%d bytes of lines", len(lines))
	}
}

// Clients choose group and transactional IDs, and an administrator pastes the hint into a shell.
func TestGrantHintIsShellSafe(t *testing.T) {
	deny := acl.Rule{Type: acl.Topic, Pattern: acl.Literal, Name: "*", Principal: "User:*", Host: "*", Op: acl.All, Permission: acl.Deny}
	for _, c := range []struct {
		principal string
		act       Action
		verdict   acl.Decision
		want      string
	}{
		{"User:alice", Action{acl.Read, acl.Group, "billing"}, acl.Decision{},
			"streambus acl create --allow User:alice --operation read --group billing"},
		{"User:CN=a,OU=b", Action{acl.IdempotentWrite, acl.Cluster, acl.ClusterName}, acl.Decision{},
			"streambus acl create --allow User:CN=a,OU=b --topic TOPIC --produce"},
		{"User:alice", Action{acl.Write, acl.TransactionalID, "x; rm -rf ~"}, acl.Decision{}, "unusual characters"},
		{"User:alice", Action{acl.Read, acl.Group, "$(id)"}, acl.Decision{}, "unusual characters"},
		{"User:alice", Action{acl.Read, acl.Group, "--brokers=elsewhere"}, acl.Decision{}, "unusual characters"},
		{"User:alice", Action{acl.Read, acl.Group, "a\nb"}, acl.Decision{}, "unusual characters"},
		{"User:alice", Action{acl.Read, acl.Group, ""}, acl.Decision{}, "unusual characters"},
		{"User:a b", Action{acl.Read, acl.Topic, "t"}, acl.Decision{}, "unusual characters"},
		{"User:alice", Action{acl.Read, acl.Topic, "t"}, acl.Decision{Rule: &deny}, "a deny ACL applies"},
	} {
		if got := GrantHint(c.principal, c.act, c.verdict); !strings.Contains(got, c.want) ||
			strings.Contains(got, "streambus") != strings.HasPrefix(c.want, "streambus") {
			t.Errorf("%v: %q, want %q", c.act, got, c.want)
		}
	}
}
