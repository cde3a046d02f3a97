package mirror

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// acl is one ACL binding. It is stored in the state.
type acl kafka.ACL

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

// matches reports whether the ACL applies to a resource.
func (a acl) matches(r resource) bool {
	if a.Pattern == kmsg.ACLResourcePatternTypePrefixed {
		return a.Resource == r.kind && strings.HasPrefix(r.name, a.Name)
	}
	return a.Resource == r.kind && (a.Name == r.name || a.Name == "*")
}

// denies reports whether the ACL keeps its principal from an operation. Clients must describe a resource to use it.
func (a acl) denies(op kmsg.ACLOperation) bool {
	return a.Permission == kmsg.ACLPermissionTypeDeny &&
		(a.Operation == op || a.Operation == kmsg.ACLOperationAll || a.Operation == kmsg.ACLOperationDescribe)
}

// isFence reports whether the ACL keeps every user, and so the mirror, from writing records or from using its own resources.
// Any other DENY on a mirrored topic follows, because the target would otherwise expose the records.
func (a acl) isFence() bool {
	closes := func(r resource) bool { return a.matches(r) && slices.ContainsFunc(r.operations(), a.denies) }
	return a.Permission == kmsg.ACLPermissionTypeDeny && a.Principal == anyUser && a.Host == "*" &&
		(a.Resource == kmsg.ACLResourceTypeTopic && a.Operation == kmsg.ACLOperationWrite || closes(stateResource) || closes(mirrorResource))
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
	targetOnly []acl // the target's own, except the mirror's permissions
	withheld   []acl // not created, because they would deny the mirror itself
	fences     []acl // not created, because they would deny everyone, the mirror included
	outOfScope int   // ACLs of the source that are not mirrored

	statuses map[acl]aclStatus // changes to the state that need no request first
}

// keepOwnAccess removes the changes that would lock the mirror out of the target, and so stop even a forced cutover. An
// operator makes them on the source to fence it, or to make the mirror read-only there.
func (p *aclPlan) keepOwnAccess(mirrors map[string]bool) {
	own := func(a acl) bool { return mirrors[a.Principal] && strings.HasPrefix(a.Principal, "User:") } // a group has other members
	p.create = slices.DeleteFunc(p.create, func(a acl) bool {
		switch {
		case a.Permission == kmsg.ACLPermissionTypeDeny && own(a):
			p.withheld = append(p.withheld, a)
		case a.isFence():
			p.fences = append(p.fences, a)
		default:
			return false
		}
		return true
	})
	granted := func(a acl) bool { return a.Permission == kmsg.ACLPermissionTypeAllow && own(a) }
	p.delete, p.targetOnly = slices.DeleteFunc(p.delete, granted), slices.DeleteFunc(p.targetOnly, granted)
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
