package api

import (
	"strings"

	"github.com/streambus/streambus/broker/internal/security/acl"
)

// permissions lists what a handler authorizes. A nil list, as in a row that omits it, refuses every client including
// super users, so that the omission is noticed.
type permissions []permission

// permission is an operation on a resource type. TestPermissions checks the handlers against these, and
// docs/reference/kafka-api.md is generated from them.
type permission struct {
	op   acl.Op
	on   acl.Type
	when string // when it is required, or what it grants
}

// either, as the value of when, means that the next permission is an alternative.
const either = "or"

// noPermissions admits every connected client.
var noPermissions = permissions{}

func (n permissions) String() string {
	if len(n) == 0 {
		return "none"
	}
	var out strings.Builder
	for i, r := range n {
		if i > 0 && n[i-1].when == either {
			out.WriteString(" or ")
		} else if i > 0 {
			out.WriteString(", ")
		}
		out.WriteString(strings.ToUpper(strings.ReplaceAll(r.op.String(), "-", "_")) + " on " + strings.ReplaceAll(r.on.String(), "-", " "))
		if r.when != "" && r.when != either {
			out.WriteString(" " + r.when)
		}
	}
	return out.String()
}

// Shorthands for the table.
func topic(o acl.Op, when ...string) permission   { return permissionOn(acl.Topic, o, when) }
func ofGroup(o acl.Op, when ...string) permission { return permissionOn(acl.Group, o, when) }
func cluster(o acl.Op, when ...string) permission { return permissionOn(acl.Cluster, o, when) }
func txnID(o acl.Op, when ...string) permission   { return permissionOn(acl.TransactionalID, o, when) }

func permissionOn(t acl.Type, o acl.Op, when []string) permission {
	return permission{o, t, strings.Join(when, " ")}
}
