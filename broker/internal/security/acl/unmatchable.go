package acl

import (
	"fmt"
	"strings"
)

// Unmatchable explains why no request can ever match a rule, or returns "". Kafka stores such rules, so tools and
// migrations create them and Check accepts them. Callers warn instead. groups says whether clients can have groups.
func (r Rule) Unmatchable(groups bool) string {
	if _, ok := parseHost(r.Host); !ok && r.Host != Wildcard {
		return fmt.Sprintf("%.100q is not an IP address or a CIDR range, and host names are not resolved", r.Host)
	}
	switch kind, name, _ := strings.Cut(r.Principal, ":"); {
	case kind != "User" && kind != "Group" || name == "":
		return fmt.Sprintf("a principal has the form User:NAME or Group:NAME, and %.100q does not", r.Principal)
	case r.Principal == GroupPrefix+Wildcard:
		return "groups have no wildcard; User:* matches every client"
	case kind == "Group" && !groups:
		return "clients have no groups, because no listener sets sasl.oauthbearer.groups.claim.name"
	}
	checked := r.Type.Operations()
	if r.Type == Cluster {
		checked |= bits(Delete) // permits deleting any topic
	}
	switch m := maskOf(r); {
	case r.Type == DelegationToken || r.Type == User:
		return "delegation tokens are not supported"
	case r.Op == TwoPhaseCommit:
		return "two-phase commit is not supported"
	case (m.allow|m.deny)&checked == 0:
		return fmt.Sprintf("no request needs the operation %v on a %v", r.Op, r.Type)
	case r.Type == Topic && (r.Pattern == Prefixed || r.Name != Wildcard) && strings.ContainsFunc(r.Name, illegalInTopic):
		return fmt.Sprintf("%.100q has characters that topic names cannot have; patterns are literal or prefixed, not globs", r.Name)
	}
	return ""
}

func illegalInTopic(c rune) bool {
	return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && !strings.ContainsRune("._-", c)
}
