package acl

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrRule marks an invalid rule or filter.
var ErrRule = errors.New("invalid ACL")

// Any matches every Type, Pattern, Op or Permission in a filter.
const Any = 1

// Type is a resource type, with Kafka's numbering.
type Type int8

// The resource types.
const (
	Topic           Type = 2
	Group           Type = 3
	Cluster         Type = 4 // always named ClusterName
	TransactionalID Type = 5
	DelegationToken Type = 6
	User            Type = 7

	types = 8
)

// ClusterName is the name of the cluster resource.
const ClusterName = "kafka-cluster"

var typeNames = [types]string{Any: "any", Topic: "topic", Group: "group", Cluster: "cluster",
	TransactionalID: "transactional-id", DelegationToken: "delegation-token", User: "user"}

func (t Type) String() string { return enumName(typeNames[:], int8(t)) }

// Op is an operation, with Kafka's numbering.
type Op int8

// The operations.
const (
	All             Op = 2
	Read            Op = 3
	Write           Op = 4
	Create          Op = 5
	Delete          Op = 6
	Alter           Op = 7
	Describe        Op = 8
	ClusterAction   Op = 9
	DescribeConfigs Op = 10
	AlterConfigs    Op = 11
	IdempotentWrite Op = 12
	CreateTokens    Op = 13
	DescribeTokens  Op = 14
	TwoPhaseCommit  Op = 15

	ops = 16
)

var opNames = [ops]string{
	Any: "any", All: "all", Read: "read", Write: "write", Create: "create", Delete: "delete", Alter: "alter", Describe: "describe",
	ClusterAction: "cluster-action", DescribeConfigs: "describe-configs", AlterConfigs: "alter-configs", IdempotentWrite: "idempotent-write",
	CreateTokens: "create-tokens", DescribeTokens: "describe-tokens", TwoPhaseCommit: "two-phase-commit",
}

func (o Op) String() string { return enumName(opNames[:], int8(o)) }

// enumName returns the name of value i, as the command line spells it.
func enumName(words []string, i int8) string {
	if i < 0 || int(i) >= len(words) || words[i] == "" {
		return fmt.Sprintf("unknown(%d)", i)
	}
	return words[i]
}

// Ops is a set of operations. Bit n is operation n, as in the protocol's authorizedOperations.
type Ops uint32

// allOps is the expansion of All.
const allOps Ops = 1<<ops - 1<<Read

func bits(all ...Op) (s Ops) {
	for _, o := range all {
		s |= 1 << o
	}
	return s
}

// Has reports whether s contains o.
func (s Ops) Has(o Op) bool { return s>>o&1 != 0 }

// operations lists the operations of each resource type, as Kafka's AclEntry.supportedOperations does.
var operations = [types]Ops{
	Topic:           bits(Read, Write, Create, Describe, Delete, Alter, DescribeConfigs, AlterConfigs),
	Group:           bits(Read, Describe, Delete, DescribeConfigs, AlterConfigs),
	Cluster:         bits(Create, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite, Alter, Describe),
	TransactionalID: bits(Describe, Write, TwoPhaseCommit),
	DelegationToken: bits(Describe),
	User:            bits(CreateTokens, DescribeTokens),
}

// Operations returns the operations that apply to this resource type.
func (t Type) Operations() Ops {
	if t < 0 || t >= types {
		return 0
	}
	return operations[t]
}

// Pattern is a resource pattern type, with Kafka's numbering.
type Pattern int8

// The pattern types.
const (
	Match    Pattern = 2 // in filters only: every rule that would apply to the name
	Literal  Pattern = 3 // the exact name, or * for all
	Prefixed Pattern = 4 // all names with this prefix
)

var patternNames = [...]string{Any: "any", Match: "match", Literal: "literal", Prefixed: "prefixed"}

func (p Pattern) String() string { return enumName(patternNames[:], int8(p)) }

// Permission is a permission type, with Kafka's numbering.
type Permission int8

// The permissions.
const (
	Deny  Permission = 2
	Allow Permission = 3
)

var permissionNames = [...]string{Any: "any", Deny: "deny", Allow: "allow"}

func (p Permission) String() string { return enumName(permissionNames[:], int8(p)) }

// Wildcard matches every host, and every name in a literal rule.
const Wildcard = "*"

// maxText bounds each string of a rule to what the oldest DescribeAcls response can encode.
const maxText = 1<<15 - 1

// AllUsers is the wildcard principal.
const AllUsers = "User:*"

// GroupPrefix starts the principal of a group of users, as in Group:payments. It is unrelated to the resource type Group.
const GroupPrefix = "Group:"

// Rule is an ACL binding: it allows or denies one principal one operation on a resource pattern.
type Rule struct {
	Type       Type
	Pattern    Pattern
	Name       string
	Principal  string // TYPE:NAME, as in User:alice or Group:payments, or AllUsers
	Host       string // an IP address, a CIDR range, or Wildcard
	Op         Op
	Permission Permission
}

// String formats the rule for people: "allow User:alice write on topic orders from any host".
func (r Rule) String() string {
	name := r.Name
	switch {
	case r.Pattern == Prefixed:
		name += "… (prefixed)"
	case name == Wildcard:
		name = "* (all)"
	}
	from := "any host"
	if r.Host != Wildcard {
		from = r.Host
	}
	return fmt.Sprintf("%v %s %v on %v %s from %s", r.Permission, r.Principal, r.Op, r.Type, name, from)
}

// Check validates a new rule, as Kafka does. Errors: ErrRule.
func (r Rule) Check() error {
	if err := r.CheckEnums(); err != nil {
		return err
	}
	switch {
	case r.Name == "":
		return fmt.Errorf("%w: the resource name is empty", ErrRule)
	case r.Type == Cluster && r.Name != ClusterName:
		return fmt.Errorf("%w: the cluster resource must be named %s, not %q", ErrRule, ClusterName, r.Name)
	case !strings.Contains(r.Principal, ":"):
		return fmt.Errorf("%w: principal %q must be TYPE:NAME, as in User:alice", ErrRule, r.Principal)
	case max(len(r.Name), len(r.Principal), len(r.Host)) > maxText:
		return fmt.Errorf("%w: the resource name, principal or host is longer than %d bytes", ErrRule, maxText)
	case r.Host == "":
		return fmt.Errorf("%w: the host is empty; * means all hosts", ErrRule)
	}
	if _, ok := parseHost(r.Host); !ok && strings.Contains(r.Host, "/") {
		return fmt.Errorf("%w: host %.100q is not a valid CIDR range, such as 10.0.0.0/8 or 2001:db8::/32", ErrRule, r.Host)
	}
	return nil
}

// CheckEnums is the part of Check that authorization depends on. Stored rules need to pass only this, since they may
// predate a stricter Check. Errors: ErrRule.
func (r Rule) CheckEnums() error {
	switch {
	case r.Type <= Any || r.Type >= types:
		return fmt.Errorf("%w: unknown resource type %d", ErrRule, r.Type)
	case r.Pattern != Literal && r.Pattern != Prefixed:
		return fmt.Errorf("%w: pattern type %d; it must be literal (%d) or prefixed (%d)", ErrRule, r.Pattern, Literal, Prefixed)
	case r.Op <= Any || r.Op >= ops:
		return fmt.Errorf("%w: unknown operation %d", ErrRule, r.Op)
	case r.Permission != Allow && r.Permission != Deny:
		return fmt.Errorf("%w: permission %d; it must be allow (%d) or deny (%d)", ErrRule, r.Permission, Allow, Deny)
	}
	return nil
}

// Parse builds a rule from names as String or Kafka's tools spell them: describe-configs or DESCRIBE_CONFIGS. Errors:
// ErrRule.
func Parse(on, pattern, name, principal, host, op, permission string) (r Rule, err error) {
	r = Rule{Name: name, Principal: principal, Host: host}
	for _, w := range []struct {
		words []string
		word  string
		to    func(int8)
	}{
		{typeNames[:], on, func(i int8) { r.Type = Type(i) }}, {patternNames[:], pattern, func(i int8) { r.Pattern = Pattern(i) }},
		{opNames[:], op, func(i int8) { r.Op = Op(i) }}, {permissionNames[:], permission, func(i int8) { r.Permission = Permission(i) }},
	} {
		i, ok := parseEnum(w.words, w.word)
		if !ok {
			return r, fmt.Errorf("%w: %q", ErrRule, w.word)
		}
		w.to(i)
	}
	return r, nil
}

// ParseOp parses an operation's name.
func ParseOp(s string) (Op, bool) {
	i, ok := parseEnum(opNames[:], s)
	return Op(i), ok && i > Any
}

func parseEnum(words []string, s string) (int8, bool) {
	i := slices.Index(words, strings.ToLower(strings.ReplaceAll(s, "_", "-")))
	return int8(i), i > 0 && s != ""
}

// Compare orders rules by resource, then by principal.
func Compare(a, b Rule) int {
	return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern),
		cmp.Compare(a.Principal, b.Principal),
		cmp.Compare(a.Host, b.Host), cmp.Compare(a.Op, b.Op), cmp.Compare(a.Permission, b.Permission))
}
