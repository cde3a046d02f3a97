package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/change"
	"github.com/streambus/streambus/broker/internal/console/aclclient"
)

func aclCommand() *cobra.Command {
	r := &remote{}
	c := parent("acl", "List, create, delete and explain ACLs", `List, create, delete and explain ACLs. An ACL allows or denies a principal an operation on a resource: a topic, a group, a
transactional ID or the cluster.
`+connectionHelp, aclList(r), aclCreate(r), aclDelete(r), aclWhy(r))
	c.Example = `  streambus acl create --allow alice --topic orders --produce
  streambus acl create --allow bob --topic orders --group billing --consume
  streambus acl why alice write orders
  streambus acl list --topic orders`
	r.flags(c)
	return c
}

// aclFlags are the flags that describe ACLs.
type aclFlags struct {
	allow, deny, operations             []string
	host, topic, group, transactionalID string
	cluster, prefixed                   bool
	produce, consume                    bool
}

// operationsOn returns the distinct operations that the flags request for a resource type.
func (u *aclFlags) operationsOn(resource string) (all []string) {
	for _, op := range u.operations {
		all = append(all, strings.ToUpper(strings.ReplaceAll(op, "-", "_")))
	}
	if u.produce {
		all = append(all, aclclient.Produce[resource]...)
	}
	if u.consume {
		all = append(all, aclclient.Consume[resource]...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (u *aclFlags) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringArrayVar(&u.allow, "allow", nil, "`USER` to allow: alice (short for User:alice), or User:* for all; repeatable")
	f.StringArrayVar(&u.deny, "deny", nil, "`USER` to deny; repeatable, and takes precedence over --allow")
	f.StringArrayVar(&u.operations, "operation", nil, "`OPERATION`: read, write, create, delete, alter, describe, all, ...; repeatable")
	f.StringVar(&u.host, "host", "", "client IP `ADDRESS` or CIDR range, such as 10.0.0.0/8; create defaults to all hosts (*)")
	f.StringVar(&u.topic, "topic", "", "topic `NAME`, or * for all")
	f.StringVar(&u.group, "group", "", "group `NAME`, or * for all")
	f.StringVar(&u.transactionalID, "transactional-id", "", "transactional `ID`, or * for all")
	f.BoolVar(&u.cluster, "cluster", false, "the cluster resource")
	f.BoolVar(&u.prefixed, "prefixed", false, "match resource names by prefix")
}

// list returns every ACL that the flags describe. In a filter, an omitted flag matches everything.
func (u *aclFlags) list(filter bool) (all []admin.ACL, err error) {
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
		return nil, fmt.Errorf("%w: specify a resource (--topic, --group, --transactional-id or --cluster) and --operation, --produce or --consume", errUsage)
	case (u.produce || u.consume) && u.topic == "":
		return nil, fmt.Errorf("%w: --produce and --consume need a --topic", errUsage)
	}
	for _, a := range on {
		operations := u.operationsOn(a.Resource)
		if filter && len(operations) == 0 {
			operations = []string{""}
		}
		if len(operations) == 0 {
			return nil, fmt.Errorf("%w: --produce applies to a topic and a transactional ID, --consume to a topic and a group; specify --operation for %s %s",
				errUsage, strings.ToLower(a.Resource), a.Name)
		}
		for _, op := range operations {
			a.Operation = op
			named := slices.ContainsFunc(u.operations, func(o string) bool { return strings.EqualFold(o, op) })
			for _, one := range u.principals(a, filter) {
				if filter || named || aclclient.InRole(op, one.Permission) {
					all = append(all, one)
				}
			}
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%w: specify a principal with --allow or --deny", errUsage)
	}
	return all, nil
}

func (u *aclFlags) principals(a admin.ACL, filter bool) (all []admin.ACL) {
	for _, p := range u.allow {
		a.Principal, a.Permission = aclclient.Principal(p), "ALLOW"
		all = append(all, a)
	}
	for _, p := range u.deny {
		a.Principal, a.Permission = aclclient.Principal(p), "DENY"
		all = append(all, a)
	}
	if filter && len(all) == 0 {
		all = append(all, a)
	}
	return all
}

// warnOfGroups prints a warning if the cluster ignores the ACLs of groups. A failure to find out is not worth an error.
func warnOfGroups(ctx context.Context, c *cobra.Command, a *admin.Client) {
	if warning, _ := a.GroupACLsWarning(ctx); warning != "" {
		fmt.Fprintln(messages(c), "warning:", warning)
	}
}

func aclList(r *remote) *cobra.Command {
	u := &aclFlags{}
	c := &cobra.Command{
		Use: "list", Short: "List all ACLs, or those that match the flags", Args: cobra.NoArgs,
		Example: "  streambus acl list\n  streambus acl list --allow alice",
	}
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.ACL, error) {
		filters, err := u.list(true)
		if err != nil {
			return nil, err
		}
		all, err := change.FindACLs(ctx, a, filters)
		printWarnings(c, change.Unmatchable(ctx, a, all)...)
		return all, err
	})
	u.flags(c)
	return c
}

func aclCreate(r *remote) *cobra.Command {
	u := &aclFlags{}
	c := &cobra.Command{
		Use: "create", Short: "Create an ACL for each given principal, operation and resource", Args: cobra.NoArgs,
		Example: `  streambus acl create --allow alice --topic orders --produce
  streambus acl create --allow bob --topic orders --group billing --consume
  streambus acl create --allow Group:payments --topic payments. --prefixed --produce
  streambus acl create --deny mallory --operation all --topic '*'
  streambus acl create --allow etl --operation write --topic etl- --prefixed`,
	}
	c.RunE = reporting(r, func(ctx context.Context, a *admin.Client, _ []string) (change.Report, error) {
		all, err := u.list(false)
		if err != nil {
			return change.Report{}, err
		}
		return change.CreateACLs(ctx, a, all)
	})
	u.flags(c)
	c.Flags().BoolVar(&u.produce, "produce", false,
		"producer permissions: write, describe and create on the topic; write and describe on --transactional-id, if given")
	c.Flags().BoolVar(&u.consume, "consume", false, "consumer permissions: read and describe on the topic, read on --group")
	return c
}

func aclDelete(r *remote) *cobra.Command {
	u := &aclFlags{}
	c := &cobra.Command{
		Use: "delete", Short: "Delete the ACLs that match the flags", Args: cobra.NoArgs,
		Long:    "Delete the ACLs that match the flags. An omitted flag matches everything. To preview, run `streambus acl list` with the same flags.",
		Example: "  streambus acl delete --allow alice --topic orders --yes",
	}
	c.RunE = r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, _ []string) error {
		filters, err := u.list(true)
		if err != nil {
			return err
		}
		return r.carryOut(ctx, c, a, change.DeleteACLs(filters))
	})
	u.flags(c)
	ifExistsFlag(c, "no ACL matches")
	r.yesFlag(c)
	return c
}
