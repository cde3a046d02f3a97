package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/acl"
)

func aclCommand() *cobra.Command {
	r := &remote{}
	c := parent("acl", "List, create and delete access rules", `List, create and delete access rules: who may, or may not, do what with which topic, group, transactional id, or the cluster.
`+connection, aclList(r), aclCreate(r), aclDelete(r), aclWhy(r))
	c.Example = `  streambus acl create --allow alice --topic orders --produce
  streambus acl create --allow bob --topic orders --group billing --consume
  streambus acl why alice write orders
  streambus acl list --topic orders`
	r.flags(c)
	return c
}

// rules are the flags that describe access rules.
type rules struct {
	allow, deny, operations             []string
	host, topic, group, transactionalID string
	cluster, prefixed                   bool
	produce, consume                    bool
}

// sets are the operations that producers and consumers need, as in kafka-acls --producer and --consumer.
var sets = struct{ produce, consume map[string][]string }{
	map[string][]string{"TOPIC": {"WRITE", "DESCRIBE", "CREATE"}, "TRANSACTIONAL_ID": {"WRITE", "DESCRIBE"}},
	map[string][]string{"TOPIC": {"READ", "DESCRIBE"}, "GROUP": {"READ"}},
}

// on gives the operations that the flags ask for on a kind of thing, each once.
func (u *rules) on(resource string) (all []string) {
	for _, op := range u.operations {
		all = append(all, strings.ToUpper(strings.ReplaceAll(op, "-", "_")))
	}
	if u.produce {
		all = append(all, sets.produce[resource]...)
	}
	if u.consume {
		all = append(all, sets.consume[resource]...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (u *rules) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringArrayVar(&u.allow, "allow", nil, "`USER` that may: alice, which is User:alice, or User:* for all; may be given many times")
	f.StringArrayVar(&u.deny, "deny", nil, "`USER` that may not; may be given many times, and wins over --allow")
	f.StringArrayVar(&u.operations, "operation", nil, "`OPERATION`: read, write, create, delete, alter, describe, all, ...; may be given many times")
	f.StringVar(&u.host, "host", "", "client IP `ADDRESS` or CIDR range, such as 10.0.0.0/8; created for all hosts (*) unless given")
	f.StringVar(&u.topic, "topic", "", "`NAME` of the topic, * for all")
	f.StringVar(&u.group, "group", "", "`NAME` of the group, * for all")
	f.StringVar(&u.transactionalID, "transactional-id", "", "`ID`, * for all")
	f.BoolVar(&u.cluster, "cluster", false, "the cluster itself")
	f.BoolVar(&u.prefixed, "prefixed", false, "names are the beginnings of names")
}

// list is every rule that the flags describe. In a filter, what is not said is any.
func (u *rules) list(filter bool) (all []admin.ACL, err error) {
	base := admin.ACL{Host: u.host, Pattern: "LITERAL"}
	if filter {
		base.Pattern = ""
	} else if base.Host == "" {
		base.Host = "*"
	}
	if u.prefixed {
		base.Pattern = "PREFIXED"
	}
	var on []admin.ACL
	add := func(resource, name string) {
		a := base
		a.Resource, a.Name = resource, name
		on = append(on, a)
	}
	for _, x := range []struct{ resource, name string }{{"TOPIC", u.topic}, {"GROUP", u.group}, {"TRANSACTIONAL_ID", u.transactionalID}} {
		if x.name != "" {
			add(x.resource, x.name)
		}
	}
	if u.cluster {
		add("CLUSTER", "kafka-cluster")
	}
	if filter && len(on) == 0 {
		on = []admin.ACL{base}
	}
	switch {
	case len(on) == 0 || !filter && len(u.operations) == 0 && !u.produce && !u.consume:
		return nil, fmt.Errorf("%w: say on what (--topic, --group, --transactional-id or --cluster) and which --operation, or --produce or --consume", errUsage)
	case (u.produce || u.consume) && u.topic == "":
		return nil, fmt.Errorf("%w: --produce and --consume need a --topic", errUsage)
	}
	for _, a := range on {
		operations := u.on(a.Resource)
		if filter && len(operations) == 0 {
			operations = []string{""}
		}
		if len(operations) == 0 {
			return nil, fmt.Errorf("%w: --produce is about a topic and a transactional id, --consume about a topic and a group; for %s %s say which --operation", errUsage, strings.ToLower(a.Resource), a.Name)
		}
		for _, op := range operations {
			a.Operation = op
			all = append(all, u.principals(a, filter)...)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%w: say for whom, with --allow or --deny", errUsage)
	}
	return all, nil
}

func (u *rules) principals(a admin.ACL, filter bool) (all []admin.ACL) {
	for _, p := range u.allow {
		a.Principal, a.Permission = principal(p), "ALLOW"
		all = append(all, a)
	}
	for _, p := range u.deny {
		a.Principal, a.Permission = principal(p), "DENY"
		all = append(all, a)
	}
	if filter && len(all) == 0 {
		all = append(all, a)
	}
	return all
}

// principal takes a name for a user's.
func principal(name string) string {
	if name == "" || strings.Contains(name, ":") {
		return name
	}
	return "User:" + name
}

// doubts says of rules what may have been meant otherwise: they would be made, and fit nothing.
func (u *rules) doubts() (all []string) {
	for _, name := range []string{u.topic, u.group, u.transactionalID} {
		if len(name) > 1 && strings.HasSuffix(name, "*") {
			all = append(all, fmt.Sprintf("%q is taken letter by letter; for all names that begin so say: %s --prefixed", name, strings.TrimRight(name, "*")))
		}
	}
	return all
}

// warnUnmatchable prints a warning for each ACL that no request can match.
func warnUnmatchable(c *cobra.Command, all []admin.ACL) {
	for _, a := range all {
		rule, err := acl.Parse(a.Resource, a.Pattern, a.Name, a.Principal, a.Host, a.Operation, a.Permission)
		if why := rule.Unmatchable(); err == nil && why != "" {
			fmt.Fprintf(c.ErrOrStderr(), "warning: ACL %q matches no request: %s\n", rule, why)
		}
	}
}

// strangers are users that nobody can log in as, as far as the cluster tells. Names of certificates are not among those that it knows.
func (u *rules) strangers(ctx context.Context, a *admin.Client) (all []string) {
	known, err := a.Users(ctx)
	if err != nil || len(known) == 0 {
		return nil
	}
	for _, p := range u.allow {
		name := strings.TrimPrefix(principal(p), "User:")
		if name != "*" && name != "ANONYMOUS" && !strings.Contains(name, "=") && !slices.ContainsFunc(known, func(k admin.User) bool { return k.User == name }) {
			all = append(all, fmt.Sprintf("no user %s has a password; `streambus user create %s` makes one", name, name))
		}
	}
	return all
}

func aclList(r *remote) *cobra.Command {
	u := &rules{}
	c := &cobra.Command{
		Use: "list", Short: "List rules: all, or those that fit the flags", Args: cobra.NoArgs, Example: "  streambus acl list\n  streambus acl list --allow alice",
	}
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.ACL, error) {
		filters, err := u.list(true)
		if err != nil {
			return nil, err
		}
		all, err := each(filters, func(f admin.ACL) ([]admin.ACL, error) { return a.ACLs(ctx, f) })
		warnUnmatchable(c, all)
		return all, err
	})
	u.flags(c)
	return c
}

// each joins what f gives for every filter, each rule once.
func each(filters []admin.ACL, f func(admin.ACL) ([]admin.ACL, error)) (all []admin.ACL, err error) {
	seen := map[admin.ACL]bool{}
	for _, filter := range filters {
		some, err := f(filter)
		for _, a := range some {
			if !seen[a] {
				seen[a] = true
				all = append(all, a)
			}
		}
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

func aclCreate(r *remote) *cobra.Command {
	u := &rules{}
	c := &cobra.Command{
		Use: "create", Short: "Create rules: one for each user, operation and resource given", Args: cobra.NoArgs,
		Example: `  streambus acl create --allow alice --topic orders --produce
  streambus acl create --allow bob --topic orders --group billing --consume
  streambus acl create --deny mallory --operation all --topic '*'
  streambus acl create --allow etl --operation write --topic etl- --prefixed`,
	}
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.ACL, error) {
		all, err := u.list(false)
		if err != nil {
			return nil, err
		}
		for _, doubt := range append(u.doubts(), u.strangers(ctx, a)...) {
			fmt.Fprintln(c.ErrOrStderr(), "warning:", doubt)
		}
		created, err := a.CreateACLs(ctx, all)
		warnUnmatchable(c, created)
		return created, err
	})
	u.flags(c)
	c.Flags().BoolVar(&u.produce, "produce", false, "what a producer needs: write, describe and create on the topic; write and describe on --transactional-id, if one is given")
	c.Flags().BoolVar(&u.consume, "consume", false, "what a consumer needs: read and describe on the topic, read on --group")
	return c
}

func aclDelete(r *remote) *cobra.Command {
	u := &rules{}
	c := &cobra.Command{
		Use: "delete", Short: "Delete the rules that fit the flags", Args: cobra.NoArgs,
		Long:    "Delete the rules that match the flags. A flag that you leave out matches everything. `streambus acl list` with the same flags shows what would go.",
		Example: "  streambus acl delete --allow alice --topic orders --yes",
	}
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.ACL, error) {
		filters, err := u.list(true)
		if err != nil {
			return nil, err
		}
		fit, err := each(filters, func(f admin.ACL) ([]admin.ACL, error) { return a.ACLs(ctx, f) })
		if err != nil || len(fit) == 0 {
			return nil, err
		}
		if err := r.confirm(c, "delete %d access rules", len(fit)); err != nil {
			return nil, err
		}
		return each(filters, func(f admin.ACL) ([]admin.ACL, error) { return a.DeleteACLs(ctx, f) })
	})
	u.flags(c)
	r.askYes(c)
	return c
}
