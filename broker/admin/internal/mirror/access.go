package mirror

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/internal/text"
)

// allowEveryone is the broker setting that opens the resources without ACLs. Kafka hides its value.
const allowEveryone = "allow.everyone.if.no.acl.found"

// resource is something that clients are authorized for.
type resource struct {
	kind kmsg.ACLResourceType
	name string
}

// The mirror's own resources on the target.
var (
	stateResource  = resource{kmsg.ACLResourceTypeTopic, StateTopic}
	mirrorResource = resource{kmsg.ACLResourceTypeTransactionalId, mirrorID}
)

func (r resource) String() string {
	return strings.ReplaceAll(strings.ToLower(r.kind.String()), "_", "-") + "/" + r.name
}

// operations are those without which an application cannot use a resource.
func (r resource) operations() []kmsg.ACLOperation {
	switch r.kind {
	case kmsg.ACLResourceTypeGroup:
		return []kmsg.ACLOperation{kmsg.ACLOperationRead}
	case kmsg.ACLResourceTypeTransactionalId:
		return []kmsg.ACLOperation{kmsg.ACLOperationWrite}
	}
	return []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationWrite}
}

// policy is what is known about how a cluster authorizes principals other than its superusers.
type policy struct {
	enforced bool
	fallback string // the value of allowEveryone, or "" if it is unknown
	literal  map[resource][]acl
	patterns []acl           // prefixed and wildcard ACLs
	mirrors  map[string]bool // principals that only run a mirror, and so prove nothing about applications
	types    []string        // the types of principal that clients can have, such as User; nil if unknown
}

func newPolicy(acls map[acl]bool, fallback, user string) policy {
	p := policy{enforced: true, fallback: fallback, literal: map[resource][]acl{}, mirrors: mirrorPrincipals(acls, user)}
	for a := range acls {
		r := resource{a.Resource, a.Name}
		if a.Pattern == kmsg.ACLResourcePatternTypePrefixed || a.Name == "*" {
			p.patterns = append(p.patterns, a)
		} else {
			p.literal[r] = append(p.literal[r], a)
		}
	}
	return p
}

// mirrorPrincipals returns those that may write as mirrorID by an ACL for just that, and the mirror's user unless it is "".
func mirrorPrincipals(acls map[acl]bool, user string) map[string]bool {
	mirrors := map[string]bool{"User:" + user: user != ""}
	for a := range acls {
		if (resource{a.Resource, a.Name}) == mirrorResource && a.Principal != anyUser &&
			(rules{a}).allow(grantee{a.Principal, a.Host}, kmsg.ACLOperationWrite) {
			mirrors[a.Principal] = true
		}
	}
	return mirrors
}

const anyUser = "User:*"

// groupsClaim is the setting, possibly of one listener, by which a StreamBus broker gives clients Group principals.
const groupsClaim = "sasl.oauthbearer.groups.claim.name"

// principalTypes returns policy.types for a broker's settings. Other brokers than StreamBus may have any, such as roles.
func principalTypes(broker settings) []string {
	if _, streambus := broker["commit.log.file.bytes"]; !streambus {
		return nil
	}
	for key, s := range broker {
		if strings.HasSuffix(key, groupsClaim) && s.value != "" {
			return []string{"User", "Group"}
		}
	}
	return []string{"User"}
}

// knows reports whether a client can have a principal. A cluster stores the ACLs of any other, but they never apply.
func (p policy) knows(principal string) bool {
	kind, _, _ := strings.Cut(principal, ":")
	return p.types == nil || slices.Contains(p.types, kind)
}

// foreignPrincipals returns a note for each principal that has ACLs although no client can have it.
func (p policy) foreignPrincipals() (checks []Check) {
	counts := map[string]int{}
	for _, acls := range append(slices.Collect(maps.Values(p.literal)), p.patterns) {
		for _, a := range acls {
			if !p.knows(a.Principal) {
				counts[a.Principal]++
			}
		}
	}
	for _, principal := range slices.Sorted(maps.Keys(counts)) {
		checks = append(checks, newCheck("access", "principal/"+principal, "", fmt.Sprint("acls=", counts[principal]), Note,
			"its ACLs have no effect, because no client of the target can have such a principal; create ACLs for its members"))
	}
	return checks
}

// rules are the ACLs that apply to one resource.
type rules []acl

func (p policy) rulesOf(r resource) rules {
	all := slices.Clone(p.literal[r])
	for _, a := range p.patterns {
		if a.matches(r) {
			all = append(all, a)
		}
	}
	return all
}

// grantee is a principal that connects from a host. Either may be a wildcard, which stands for one that no ACL names.
type grantee struct{ principal, host string }

func (g grantee) String() string {
	if g.host == "*" {
		return g.principal
	}
	return g.principal + " from " + g.host
}

func (all rules) allow(g grantee, op kmsg.ACLOperation) (allowed bool) {
	for _, a := range all {
		if (a.Principal == g.principal || a.Principal == anyUser) && (a.Host == g.host || a.Host == "*") {
			if a.denies(op) {
				return false
			}
			allowed = allowed || a.Operation == op || a.Operation == kmsg.ACLOperationAll
		}
	}
	return allowed
}

// denials lists the DENY ACLs.
func (all rules) denials() string {
	var names []string
	for _, a := range all {
		if a.Permission == kmsg.ACLPermissionTypeDeny {
			names = append(names, a.String())
		}
	}
	slices.Sort(names)
	return text.Abridge(names, 3, ", ")
}

// grantees returns everyone whom rules may tell apart, except mirrors.
func (all rules) grantees(mirrors map[string]bool) []grantee {
	named, hosts := map[grantee]bool{}, map[string]bool{}
	for _, a := range all {
		named[grantee{a.Principal, a.Host}] = true
		if a.Principal == anyUser {
			hosts[a.Host] = true
		}
	}
	for _, g := range slices.Collect(maps.Keys(named)) {
		for host := range hosts {
			named[grantee{g.principal, host}] = true
		}
	}
	maps.DeleteFunc(named, func(g grantee, _ bool) bool { return mirrors[g.principal] })
	return slices.SortedFunc(maps.Keys(named), func(a, b grantee) int { return strings.Compare(a.String(), b.String()) })
}

// accessComparison decides whether the applications of the source can use the target.
type accessComparison struct {
	source, target policy
	samePrincipals bool     // ACLs are mirrored, so a principal has one name on both clusters
	missingUsers   []string // SCRAM users of the source that the target lacks
}

// compare returns a row for each resource and user that would be locked out or exposed, and one row for the rest.
func (c accessComparison) compare(resources []resource) (checks []Check) {
	if !c.target.enforced {
		return []Check{newCheck("access", "*", "", "", OK, "the target does not authorize clients")}
	}
	needed, usable := map[string]bool{}, 0 // principals that use the target
	for _, r := range resources {
		have := c.target.rulesOf(r)
		for _, a := range have {
			needed[a.Principal] = needed[a.Principal] || a.Permission == kmsg.ACLPermissionTypeAllow
		}
		open := len(have) == 0 && c.target.fallback == "true"
		needed[anyUser] = needed[anyUser] || open
		if check := c.compareResource(r, c.source.rulesOf(r), have, open); check.Result != OK {
			checks = append(checks, check)
		} else {
			usable++
		}
	}
	for _, user := range c.missingUsers {
		if principal := "User:" + user; (needed[principal] || needed[anyUser]) && !c.source.mirrors[principal] {
			checks = append(checks, newCheck("access", "user/"+user, "present", "-", Differs,
				"the user has no password on the target; create it with `streambus user create "+user+"`"))
		}
	}
	checks = append(checks, c.target.foreignPrincipals()...)
	n := fmt.Sprintf("resources=%d", usable)
	return append(checks, newCheck("access", "*", n, n, OK, ""))
}

// compareResource compares the source's rules, want, with the target's. open says that the target allows everyone.
func (c accessComparison) compareResource(r resource, want, have rules, open bool) Check {
	row := func(source, target, result, detail string) Check {
		return newCheck("access", r.String(), source, target, result, detail)
	}
	restricted := c.source.enforced && (len(want) > 0 || c.source.fallback == "false") // as far as ACLs tell
	if open && restricted {
		return row("restricted", "everyone", Differs, "every principal may use it on the target, which has no ACL for it and "+allowEveryone+"=true")
	} else if open {
		return row("", "", OK, "")
	}
	mirrors := maps.Clone(c.target.mirrors)
	maps.Copy(mirrors, c.source.mirrors)
	grantees := slices.Concat(want, have).grantees(mirrors)
	grants := slices.DeleteFunc(slices.Clone(have), func(a acl) bool { return a.Permission == kmsg.ACLPermissionTypeDeny })
	var lost, unusable, unknown, fenced, stopped []string
	for _, a := range want { // also a DENY, which would expose the resource
		if c.samePrincipals && c.source.knows(a.Principal) && !c.target.knows(a.Principal) && !slices.Contains(unknown, a.Principal) {
			unknown = append(unknown, a.Principal)
		}
	}
	slices.Sort(unknown)
	for _, op := range r.operations() {
		used, usable := !restricted, false
		granted := len(grants) == 0 && c.target.fallback == "true" // usable but for the DENY ACLs
		for _, g := range grantees {
			before := c.source.knows(g.principal) && want.allow(g, op)
			after := c.target.knows(g.principal) && have.allow(g, op)
			used, usable = used || before, usable || after
			if c.target.knows(g.principal) && grants.allow(g, op) {
				granted = true
				if !after && op == kmsg.ACLOperationWrite {
					stopped = append(stopped, g.String())
				}
			}
			if before && !after && c.samePrincipals {
				lost = append(lost, fmt.Sprintf("%s for %s", op, g))
			}
		}
		if used && !usable {
			unusable = append(unusable, op.String())
		}
		if granted && !usable {
			fenced = append(fenced, op.String())
		}
	}
	switch {
	case len(unknown) > 0:
		return row("applies", "no effect", Differs, "no client of the target can have the principal "+text.Abridge(unknown, 5, ", ")+
			"; set "+groupsClaim+" for groups, or create ACLs for the members and waive this check")
	case len(lost) > 0:
		return row("allowed", "denied", Differs, "the target's ACLs deny what the source's allow: "+text.Abridge(lost, 5, ", "))
	case len(fenced) > 0: // even if the source agrees: that is how operators stop its clients before a cutover
		return row("", "nobody", Differs, "no application may "+strings.Join(fenced, " or ")+" on the target, because of "+have.denials()+
			"; delete that there with `streambus acl delete`, or pass --waive 'access:"+r.String()+"' if it is intended")
	case len(unusable) > 0 && restricted:
		return row("allowed", "nobody", Differs, "no ACL of the target allows an application to "+strings.Join(unusable, " or "))
	case len(unusable) > 0:
		return row("acls=0", "nobody", Differs, "no ACL of the target allows an application to "+strings.Join(unusable, " or ")+
			"; the source may allow that by "+allowEveryone+", IAM policies, roles or having no authorizer. "+
			"Create ACLs with `streambus acl create`, or waive this check if only superusers need it")
	case len(stopped) > 0: // as likely an exception to a wider grant
		return row("", "denied", Note, "a DENY overrides WRITE for "+text.Abridge(stopped, 5, ", ")+
			"; if it was only to stop the source's producers, delete it on the target")
	case !restricted:
		return row("acls=0", "restricted", Note, "only the principals in the target's ACLs may use it; the source may allow others")
	}
	return row("", "", OK, "")
}
