// Package acl decides who may do what, by Kafka's rules (KIP-11, KIP-290), as its StandardAuthorizer does.
//
// It is not where rules are kept (meta), nor who a client is (api), and it knows no requests: what a request needs is its handler's to ask.
//
//	rule.go    Rule, its words and numbers, and what can be a rule
//	filter.go  Filter: which rules are meant, when they are listed or deleted
//	host.go    IP addresses and CIDR ranges in rules
//	index.go   Index: all rules, by principal, host and resource; immutable
//	set.go     Set: an Index with options, and the Views made of it
//	view.go    View: what one principal may do from one address
//	why.go     the rule that decides, for people
//
//	set := acl.New(rules, acl.Options{})
//	alice := set.View("User:alice", address)    // once for a connection and a Set
//	alice.Ops(acl.Topic, "orders").Has(acl.Write) // for each request
//
// # Invariants
//
//	R1  Nothing is allowed that no rule allows, but for super users, and where Options.AllowUnruled is set and no rule is about the thing.
//	R2  One rule that denies wins over all that allow.
//	R3  To be allowed to read, write, delete or alter is to be allowed to describe, and to alter settings is to be allowed to see them. To be
//	    denied one is not to be denied the other.
//	R4  A Set and a View never change, so that there is no decision to forget when rules do: a new Set takes the place of the old.
package acl
