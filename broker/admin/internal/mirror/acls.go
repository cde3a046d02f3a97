package mirror

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// acl is one ACL binding. It is stored in the state.
type acl struct {
	Principal  string                      `json:"principal"`
	Host       string                      `json:"host"`
	Permission kmsg.ACLPermissionType      `json:"permission"`
	Operation  kmsg.ACLOperation           `json:"operation"`
	Resource   kmsg.ACLResourceType        `json:"resource"`
	Name       string                      `json:"name"`
	Pattern    kmsg.ACLResourcePatternType `json:"pattern"`
}

func (a acl) String() string {
	s := fmt.Sprintf("%s %s %s on %s %s", a.Permission, a.Principal, a.Operation, a.Resource, a.Name)
	if a.Pattern == kmsg.ACLResourcePatternTypePrefixed {
		s += " (prefixed)"
	}
	if a.Host != "*" {
		s += " from " + a.Host
	}
	return s
}

// aclStatus is what the state says about an ACL of the source. The zero value means nothing.
type aclStatus string

const (
	aclMirrored aclStatus = "mirrored" // it has been on both clusters
	aclRevoked  aclStatus = "revoked"  // it was then deleted on the target
)

// aclPlan makes the ACLs in scope converge. Its lists are sorted, DENY before ALLOW.
type aclPlan struct {
	create     []acl
	delete     []acl // mirrored, and since deleted on the source
	equal      []acl
	revoked    []acl // deleted on the target, and never created again
	targetOnly []acl // the target's own
	withheld   []acl // not created, because they would deny the mirror itself
	outOfScope int   // ACLs of the source that are not mirrored

	statuses map[acl]aclStatus // changes to the state that need no request first
}

// withholdOwnDenials keeps the plan from creating a DENY for a mirror's principal on the target: user, or one that may write
// as mirrorID. A DENY that makes it read-only on the source would stop the mirror, and even a forced cutover.
func (p *aclPlan) withholdOwnDenials(user string, target map[acl]bool) {
	own := map[string]bool{"User:" + user: user != ""}
	for a := range target {
		if a.Resource == kmsg.ACLResourceTypeTransactionalId && a.Name == mirrorID && a.Principal != anyUser &&
			(rules{a}).allow(grantee{a.Principal, a.Host}, kmsg.ACLOperationWrite) && strings.HasPrefix(a.Principal, "User:") {
			own[a.Principal] = true
		}
	}
	var create []acl
	for _, a := range p.create {
		if a.Permission == kmsg.ACLPermissionTypeDeny && own[a.Principal] {
			p.withheld = append(p.withheld, a)
		} else {
			create = append(create, a)
		}
	}
	p.create = create
}

// planACLs is a three-way merge of both clusters, with the state as the common ancestor.
func planACLs(source, target map[acl]bool, state map[acl]aclStatus, inScope func(acl) bool) aclPlan {
	p := aclPlan{statuses: map[acl]aclStatus{}}
	become := func(a acl, status aclStatus) {
		if state[a] != status {
			p.statuses[a] = status
		}
	}
	for a := range source {
		switch {
		case !inScope(a):
			p.outOfScope++
		case target[a]:
			p.equal = append(p.equal, a)
			become(a, aclMirrored)
		case state[a] == "":
			p.create = append(p.create, a)
		default:
			p.revoked = append(p.revoked, a)
			become(a, aclRevoked)
		}
	}
	for a := range target {
		switch {
		case source[a] || !inScope(a):
		case state[a] == aclMirrored:
			p.delete = append(p.delete, a)
		default:
			p.targetOnly = append(p.targetOnly, a)
		}
	}
	for a := range state {
		if inScope(a) && !source[a] && !target[a] {
			become(a, "") // granting it on the source again is a new decision
		}
	}
	for _, list := range [][]acl{p.create, p.delete, p.revoked, p.targetOnly} {
		slices.SortFunc(list, func(a, b acl) int {
			return cmp.Or(cmp.Compare(a.Permission, b.Permission), cmp.Compare(a.String(), b.String()))
		})
	}
	return p
}
