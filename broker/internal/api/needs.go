package api

import (
	"strings"

	"github.com/streambus/streambus/broker/internal/acl"
)

// needs are the rights that a handler asks for. nil, which is what a row has of which nobody thought, lets nobody in: not even who may do
// everything, so that it is noticed.
type needs []right

// right is an operation on a kind of thing. Handlers ask for it; TestNeeds holds them to what stands here, and docs/reference/kafka-api.md says it.
type right struct {
	op   acl.Op
	on   acl.Type
	when string // it is asked for, or what it is good for
}

// either, in place of when, says that the next right will do as well.
const either = "or"

// nothing is needed: everybody who is connected may.
var nothing = needs{}

func (n needs) String() string {
	if len(n) == 0 {
		return "nothing"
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
func topic(o acl.Op, when ...string) right   { return rightOn(acl.Topic, o, when) }
func ofGroup(o acl.Op, when ...string) right { return rightOn(acl.Group, o, when) }
func cluster(o acl.Op, when ...string) right { return rightOn(acl.Cluster, o, when) }
func txnID(o acl.Op, when ...string) right   { return rightOn(acl.TransactionalID, o, when) }

func rightOn(t acl.Type, o acl.Op, when []string) right { return right{o, t, strings.Join(when, " ")} }
