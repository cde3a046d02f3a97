// Package acl authorizes operations by Kafka's ACL semantics (KIP-11, KIP-290), like its StandardAuthorizer. A Rule is
// one ACL binding.
//
// Package meta stores the ACLs. Package api authenticates clients and knows which permissions each request needs.
//
//	rule.go     Rule, its enumerations, parsing and validation
//	filter.go   Filter: selects rules to describe or delete
//	host.go     IP addresses and CIDR ranges in rules
//	index.go    Index: all rules, by principal, host and resource; immutable
//	set.go      Set: an Index with options, and its cached Views
//	view.go     View: the permissions of one principal, with its groups, from one address
//	explain.go  Decision: the rule behind an outcome, for people
//
//	set := acl.New(rules, acl.Options{})
//	alice := set.View("User:alice", address)      // once per connection and Set
//	alice.Ops(acl.Topic, "orders").Has(acl.Write) // per request
//
// # Invariants
//
//	R1  Access needs an allow rule, except for super users and, with Options.AllowIfNoACL, resources without any rule.
//	R2  A deny rule overrides all allow rules.
//	R3  Allowing Read, Write, Delete or Alter implies Describe, and allowing AlterConfigs implies DescribeConfigs. Denying
//	    an operation implies nothing.
//	R4  Sets and Views are immutable, so there is no cache to invalidate: a change replaces the Set.
//	R5  The rules of a client's groups count as its own, and a member of a group of super users is a super user.
package acl
