// Package aclclient holds what `streambus acl` and the console share: the operations of producers and consumers, and a
// client-side copy of a cluster's authorizer.
package aclclient

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

// Produce and Consume are the operations that clients need by resource type, as in kafka-acls --producer and --consumer.
var (
	Produce = map[string][]string{"TOPIC": {"WRITE", "DESCRIBE", "CREATE"}, "TRANSACTIONAL_ID": {"WRITE", "DESCRIBE"}}
	Consume = map[string][]string{"TOPIC": {"READ", "DESCRIBE"}, "GROUP": {"READ"}}
)

// InRole reports whether an operation of Produce or Consume gets an ACL with a permission. Both roles need Describe, so
// denying it for one would also stop the other.
func InRole(operation, permission string) bool {
	return operation != "DESCRIBE" || !strings.EqualFold(permission, "deny")
}

// Principal adds the prefix "User:" to a bare name. A name has a type already if it starts with user: or group: in any
// case, or with a capitalized word and a colon, as the principals of other clusters do. Any other colon is part of the
// name, as in svc:billing, a certificate's subject or a SPIFFE ID.
func Principal(name string) string {
	if name == "" || typedPrincipal.MatchString(name) {
		return name
	}
	return "User:" + name
}

var typedPrincipal = regexp.MustCompile(`^\s*((?i:user|group)\s*:|[A-Z][A-Za-z]*:([^/]|$))`)

// Groups returns the names of groups that a person has entered, with or without the prefix "Group:".
func Groups(entered []string) (names []string) {
	for _, group := range entered {
		if name := strings.TrimPrefix(strings.TrimSpace(group), acl.GroupPrefix); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// Load returns the cluster's ACL set and the principals that it names. Settings that the cluster does not
// report count as unset.
func Load(ctx context.Context, a *admin.Client) (*acl.Set, []string, error) {
	listed, err := a.ACLs(ctx, admin.ACL{})
	if err != nil {
		return nil, nil, err
	}
	brokers, err := a.Brokers(ctx)
	if err != nil {
		return nil, nil, err
	}
	settings, err := a.Settings(ctx, admin.Resource{Broker: strconv.Itoa(int(brokers[0].ID))}, true)
	if err != nil {
		return nil, nil, err
	}
	var o acl.Options
	for _, s := range settings {
		switch s.Key {
		case "super.users":
			for p := range strings.SplitSeq(s.Value, ";") {
				if p = strings.TrimSpace(p); p != "" {
					o.Super = append(o.Super, p)
				}
			}
		case "allow.everyone.if.no.acl.found":
			o.AllowIfNoACL = s.Value == "true"
		}
	}
	known := append([]string{acl.AllUsers}, o.Super...)
	rules := make([]acl.Rule, 0, len(listed))
	for _, l := range listed {
		rule, err := acl.Parse(l.Resource, l.Pattern, l.Name, l.Principal, l.Host, l.Operation, l.Permission)
		if err != nil {
			return nil, nil, err
		}
		rules, known = append(rules, rule), append(known, l.Principal)
	}
	slices.Sort(known)
	return acl.New(slices.Values(rules), o), slices.Compact(known), nil
}
