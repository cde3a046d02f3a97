package acl

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrRule is the class of rules that cannot be.
var ErrRule = errors.New("invalid access rule")

// Any stands in filters for every Type, Pattern, Op and Permission.
const Any = 1

// Type is a kind of thing that rules are about, with Kafka's number.
type Type int8

// The types.
const (
	Topic           Type = 2
	Group           Type = 3
	Cluster         Type = 4 // its one name is ClusterName
	TransactionalID Type = 5
	DelegationToken Type = 6
	User            Type = 7

	types = 8
)

// ClusterName is what the cluster is called in rules.
const ClusterName = "kafka-cluster"

var typeWords = [types]string{Any: "any", Topic: "topic", Group: "group", Cluster: "cluster", TransactionalID: "transactional-id", DelegationToken: "delegation-token", User: "user"}

func (t Type) String() string { return word(typeWords[:], int8(t)) }

// Op is an operation, with Kafka's number.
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

var opWords = [ops]string{
	Any: "any", All: "all", Read: "read", Write: "write", Create: "create", Delete: "delete", Alter: "alter", Describe: "describe",
	ClusterAction: "cluster-action", DescribeConfigs: "describe-configs", AlterConfigs: "alter-configs", IdempotentWrite: "idempotent-write",
	CreateTokens: "create-tokens", DescribeTokens: "describe-tokens", TwoPhaseCommit: "two-phase-commit",
}

func (o Op) String() string { return word(opWords[:], int8(o)) }

// word is the i-th word, which command lines take as it is.
func word(words []string, i int8) string {
	if i < 0 || int(i) >= len(words) || words[i] == "" {
		return fmt.Sprintf("unknown(%d)", i)
	}
	return words[i]
}

// Ops is a set of operations: bit n is the one with the number n, as in the protocol's authorizedOperations.
type Ops uint32

// every is what All stands for.
const every Ops = 1<<ops - 1<<Read

func bits(all ...Op) (s Ops) {
	for _, o := range all {
		s |= 1 << o
	}
	return s
}

// Has says whether o is one of s.
func (s Ops) Has(o Op) bool { return s>>o&1 != 0 }

// operations are those that there are on a type (K:AclEntry.supportedOperations).
var operations = [types]Ops{
	Topic:           bits(Read, Write, Create, Describe, Delete, Alter, DescribeConfigs, AlterConfigs),
	Group:           bits(Read, Describe, Delete, DescribeConfigs, AlterConfigs),
	Cluster:         bits(Create, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite, Alter, Describe),
	TransactionalID: bits(Describe, Write, TwoPhaseCommit),
	DelegationToken: bits(Describe),
	User:            bits(CreateTokens, DescribeTokens),
}

// Operations are those that there are on things of this type.
func (t Type) Operations() Ops {
	if t < 0 || t >= types {
		return 0
	}
	return operations[t]
}

// Pattern says how a rule's name is meant, with Kafka's number.
type Pattern int8

// The patterns.
const (
	Match    Pattern = 2 // in filters only: every rule that would apply to the name
	Literal  Pattern = 3 // the name itself, and * for all
	Prefixed Pattern = 4 // all that begin so
)

var patternWords = [...]string{Any: "any", Match: "match", Literal: "literal", Prefixed: "prefixed"}

func (p Pattern) String() string { return word(patternWords[:], int8(p)) }

// Permission is which way a rule goes, with Kafka's number.
type Permission int8

// The permissions.
const (
	Deny  Permission = 2
	Allow Permission = 3
)

var permissionWords = [...]string{Any: "any", Deny: "deny", Allow: "allow"}

func (p Permission) String() string { return word(permissionWords[:], int8(p)) }

// Wildcard is every name of a literal rule, and every host.
const Wildcard = "*"

// maxText bounds each text of a rule, as the oldest answers that list rules do.
const maxText = 1<<15 - 1

// Everybody is the principal of rules that are about all.
const Everybody = "User:*"

// Rule allows or denies one principal one operation.
type Rule struct {
	Type       Type
	Pattern    Pattern
	Name       string
	Principal  string // TYPE:NAME, as in User:alice; Everybody for all
	Host       string // an IP address, a CIDR range, or Wildcard
	Op         Op
	Permission Permission
}

// String is how people read it: allow User:alice to write topic orders.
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

// Check says what is wrong with a rule that somebody wants to make, as Kafka does. Errors: ErrRule.
func (r Rule) Check() error {
	if err := r.CheckNumbers(); err != nil {
		return err
	}
	switch {
	case r.Name == "":
		return fmt.Errorf("%w: the name of what it is about is empty", ErrRule)
	case r.Type == Cluster && r.Name != ClusterName:
		return fmt.Errorf("%w: the cluster is called %s, not %q", ErrRule, ClusterName, r.Name)
	case !strings.Contains(r.Principal, ":"):
		return fmt.Errorf("%w: principal %q must be TYPE:NAME, as in User:alice", ErrRule, r.Principal)
	case max(len(r.Name), len(r.Principal), len(r.Host)) > maxText:
		return fmt.Errorf("%w: a name of more than %d bytes", ErrRule, maxText)
	case r.Host == "":
		return fmt.Errorf("%w: the host is empty; * means all hosts", ErrRule)
	}
	if _, ok := parseHost(r.Host); !ok && strings.Contains(r.Host, "/") {
		return fmt.Errorf("%w: host %.100q is not a valid CIDR range, such as 10.0.0.0/8 or 2001:db8::/32", ErrRule, r.Host)
	}
	return nil
}

// CheckNumbers is the part of Check that a rule must pass to be decided by. Stored rules are held to it alone: what else may not be made one
// day was made before. Errors: ErrRule.
func (r Rule) CheckNumbers() error {
	switch {
	case r.Type <= Any || r.Type >= types:
		return fmt.Errorf("%w: type %d of what it is about", ErrRule, r.Type)
	case r.Pattern != Literal && r.Pattern != Prefixed:
		return fmt.Errorf("%w: pattern type %d; it must be literal (%d) or prefixed (%d)", ErrRule, r.Pattern, Literal, Prefixed)
	case r.Op <= Any || r.Op >= ops:
		return fmt.Errorf("%w: operation %d", ErrRule, r.Op)
	case r.Permission != Allow && r.Permission != Deny:
		return fmt.Errorf("%w: permission %d; it must be allow (%d) or deny (%d)", ErrRule, r.Permission, Allow, Deny)
	}
	return nil
}

// Parse reads a rule's words as String and Kafka's tools write them: describe-configs, DESCRIBE_CONFIGS. Errors: ErrRule.
func Parse(on, pattern, name, principal, host, op, permission string) (r Rule, err error) {
	r = Rule{Name: name, Principal: principal, Host: host}
	for _, w := range []struct {
		words []string
		word  string
		to    func(int8)
	}{
		{typeWords[:], on, func(i int8) { r.Type = Type(i) }}, {patternWords[:], pattern, func(i int8) { r.Pattern = Pattern(i) }},
		{opWords[:], op, func(i int8) { r.Op = Op(i) }}, {permissionWords[:], permission, func(i int8) { r.Permission = Permission(i) }},
	} {
		i, ok := number(w.words, w.word)
		if !ok {
			return r, fmt.Errorf("%w: %q", ErrRule, w.word)
		}
		w.to(i)
	}
	return r, nil
}

// ParseOp reads an operation.
func ParseOp(s string) (Op, bool) {
	i, ok := number(opWords[:], s)
	return Op(i), ok && i > Any
}

func number(words []string, s string) (int8, bool) {
	i := slices.Index(words, strings.ToLower(strings.ReplaceAll(s, "_", "-")))
	return int8(i), i > 0 && s != ""
}

// Compare orders rules by what they are about, then by whom.
func Compare(a, b Rule) int {
	return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Principal, b.Principal),
		cmp.Compare(a.Host, b.Host), cmp.Compare(a.Op, b.Op), cmp.Compare(a.Permission, b.Permission))
}
