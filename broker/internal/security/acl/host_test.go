package acl

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// TestCIDRHosts has the results of Apache Kafka 4.4.0's CidrUtils, except where noted.
func TestCIDRHosts(t *testing.T) {
	const subnet = "10.0.0.0 10.0.0.1 10.0.0.255"
	clients := strings.Fields(subnet + " 10.0.1.0 8.0.0.1 ::1 2001:db8::1 fe80::1%eth0")
	for host, want := range map[string]string{
		"10.0.0.0/24":         subnet,
		"10.0.0.77/24":        subnet,
		"010.0.0.0/24":        subnet,
		"::ffff:10.0.0.0/120": subnet, // Kafka rejects it
		"10.0.0.0/08":         subnet + " 10.0.1.0",
		"10.0.0.1/32":         "10.0.0.1",
		"0.0.0.0/0":           subnet + " 10.0.1.0 8.0.0.1",
		"::/0":                "::1 2001:db8::1 fe80::1%eth0",
		"::1/128":             "::1",
		"2001:DB8::5/32":      "2001:db8::1",
		"[2001:db8::]/32":     "2001:db8::1",
		"2001:db8::/032":      "2001:db8::1",
		"fe80::/10":           "fe80::1%eth0",
		"fe80::%2/10":         "fe80::1%eth0",
	} {
		deny := Rule{Topic, Literal, "t", AllUsers, host, Write, Deny}
		if err := deny.Check(); err != nil || deny.Unmatchable(true) != "" {
			t.Errorf("%s: %v, %q", host, err, deny.Unmatchable(true))
		}
		s := New(slices.Values([]Rule{deny, {Topic, Literal, "t", AllUsers, Wildcard, All, Allow}}), Options{})
		denied := slices.DeleteFunc(slices.Clone(clients), func(client string) bool {
			return s.View("User:a", netip.MustParseAddr(client)).Allows(Write, Topic, "t")
		})
		if got := strings.Join(denied, " "); got != want {
			t.Errorf("%s denies %q, want %q", host, got, want)
		}
	}
	for _, host := range []string{
		"", "10.0.0.0/33", "10.0.0/24", "::ffff:10.0.0.0/24", " 10.0.0.0/24", "10.0.0.0/255.255.255.0", "::/129", "::/-1", "db/8",
	} {
		if err := (Rule{Topic, Literal, "t", AllUsers, host, Write, Deny}).Check(); !errors.Is(err, ErrRule) {
			t.Errorf("%q: %v", host, err)
		}
	}
}

func TestUnmatchable(t *testing.T) {
	for rule, want := range map[Rule]string{
		{Topic, Literal, "*", "User:*", "*", All, Allow}:                      "",
		{Topic, Prefixed, "Pay_1.-", "User:a", "10.0.0.1", Read, Deny}:        "",
		{Cluster, Literal, ClusterName, "User:a", "*", Delete, Allow}:         "",
		{Group, Literal, "a*", "User:a", "*", Write, Allow}:                   "", // implies Describe
		{Group, Literal, "g", "User:a", "*", Write, Deny}:                     "operation write on a group",
		{Topic, Literal, "t", "User:a", "db.example", Read, Deny}:             "host names are not resolved",
		{Topic, Literal, "t", "User:a", "10.0.0.0/33", Read, Deny}:            "or a CIDR range", // stored by an older release
		{Topic, Literal, "t", "Role:admins", "*", Read, Deny}:                 "User:NAME",
		{Topic, Literal, "t", "Group:*", "*", Read, Deny}:                     "no wildcard",
		{Topic, Literal, "t", "Group:admins", "*", Read, Deny}:                "",
		{Topic, Literal, "t", "user:a", "*", Read, Deny}:                      "User:NAME",
		{Topic, Literal, "pay*", "User:a", "*", Read, Deny}:                   "not globs",
		{Topic, Prefixed, "*", "User:a", "*", Read, Deny}:                     "not globs",
		{User, Literal, "User:b", "User:a", "*", CreateTokens, Allow}:         "delegation tokens",
		{TransactionalID, Literal, "x", "User:a", "*", TwoPhaseCommit, Allow}: "two-phase commit",
	} {
		if got := rule.Unmatchable(true); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%v: %q, want %q", rule, got, want)
		}
	}
}

// FuzzHost checks that every standard CIDR range is parsed as the standard library parses it.
func FuzzHost(f *testing.F) {
	f.Add("10.0.0.77/24")
	f.Add("[fe80::%2]/10")
	f.Fuzz(func(t *testing.T, host string) {
		got, ok := parseHost(host)
		if want, err := netip.ParsePrefix(host); err == nil && !want.Addr().Is4In6() && got != want.Masked() {
			t.Errorf("%q: %v, want %v", host, got, want.Masked())
		}
		if ok && !(Rule{Host: host}).applies(got) {
			t.Errorf("%q does not cover itself", host)
		}
	})
}
