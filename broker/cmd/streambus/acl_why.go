package main

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/console/aclclient"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/audit"
	"github.com/streambus/streambus/internal/columns"
)

// decision is the authorization result for one principal at some addresses.
type decision struct {
	Principal string `json:"principal"`
	Allowed   bool   `json:"allowed"`
	Host      string `json:"host"` // * for all that no other row of the principal names
	Why       string `json:"why"`
}

func aclWhy(r *remote) *cobra.Command {
	u := &aclFlags{}
	var memberOf []string
	c := &cobra.Command{
		Use:   "why USER OPERATION [TOPIC]",
		Short: "Show whether a user is authorized for an operation, and which ACL decides", Args: cobra.RangeArgs(2, 3),
		Long: `Show whether a user is authorized for an operation on a topic, a group, a transactional ID or the cluster, and which ACL
decides. The user * lists every principal named in an ACL or in super.users, and all others as User:*.

Clients describe a resource before they read or write it, so an ACL that denies Describe also decides those operations.

Only a user's token knows its groups, so name them with --member-of.`,
		Example: `  streambus acl why alice write orders
  streambus acl why alice write orders --member-of payments --member-of staff
  streambus acl why '*' read --group billing`,
	}
	c.RunE = r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
		if len(args) == 3 {
			u.topic = args[2]
		}
		all, remedy, err := u.decide(ctx, a, aclclient.Principal(args[0]), aclclient.Groups(memberOf), args[1])
		if err == nil && (len(memberOf) > 0 || slices.ContainsFunc(all, func(d decision) bool { return strings.HasPrefix(d.Principal, acl.GroupPrefix) })) {
			warnOfGroups(ctx, c, a)
		}
		if err == nil && len(all) == 1 && !r.format.json {
			fmt.Fprintln(columns.Fit(c.OutOrStdout()), all[0].Why)
			if remedy != "" {
				fmt.Fprintln(c.ErrOrStderr(), "to allow it:", remedy)
			}
			return nil
		} else if err != nil {
			return err
		}
		return printRows(c, r.format, all)
	})
	f := c.Flags()
	f.StringVar(&u.host, "host", "", "client IP `ADDRESS`; without it, each address or range that has its own ACL gets a row")
	f.StringArrayVar(&memberOf, "member-of", nil, "a `GROUP` in the user's token; repeatable")
	f.StringVar(&u.group, "group", "", "check the group `NAME` instead of a topic")
	f.StringVar(&u.transactionalID, "transactional-id", "", "check the transactional `ID` instead of a topic")
	f.BoolVar(&u.cluster, "cluster", false, "check the cluster instead of a topic")
	return c
}

// decide fetches the cluster's ACLs and evaluates them as the broker does. remedy is the command that would allow the
// last denied principal; it is empty if none is denied or no new ACL would help.
func (u *aclFlags) decide(ctx context.Context, a *admin.Client, user string, groups []string,
	operation string) (all []decision, remedy string, err error) {
	op, ok := acl.ParseOp(operation)
	if !ok {
		return nil, "", fmt.Errorf("%w: unknown operation %q; use read, write, create, delete, alter, describe, …", errUsage, operation)
	}
	var on []acl.Type
	var name string
	for _, x := range []struct {
		on   acl.Type
		name string
	}{{acl.Topic, u.topic}, {acl.Group, u.group}, {acl.TransactionalID, u.transactionalID},
		{acl.Cluster, map[bool]string{true: acl.ClusterName}[u.cluster]}} {
		if x.name != "" {
			on, name = append(on, x.on), x.name
		}
	}
	if len(on) != 1 {
		return nil, "", fmt.Errorf("%w: specify exactly one of TOPIC, --group, --transactional-id and --cluster", errUsage)
	}
	var host netip.Addr
	if u.host != "" {
		var err error
		if host, err = netip.ParseAddr(u.host); err != nil {
			return nil, "", fmt.Errorf("%w: --host %q is not an IP address", errUsage, u.host)
		}
	}
	set, known, err := aclclient.Load(ctx, a)
	if err != nil {
		return nil, "", err
	}
	if user != acl.AllUsers {
		known = []string{user}
	}
	for _, p := range known {
		for _, v := range set.Check(p, host, op, on[0], name, groups...) {
			all = append(all, decision{p, v.Allowed, v.Host, v.String()})
			if !v.Allowed && v.Rule == nil {
				remedy = audit.GrantHint(p, audit.Action{Op: op, Type: on[0], Name: name}, v.Decision)
			}
		}
	}
	return all, remedy, nil
}
