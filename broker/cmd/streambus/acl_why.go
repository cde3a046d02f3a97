package main

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/audit"
)

// decision is what access rules say of a user.
type decision struct {
	Principal string `json:"principal"`
	Allowed   bool   `json:"allowed"`
	Why       string `json:"why"`
}

func aclWhy(r *remote) *cobra.Command {
	u := &rules{}
	c := &cobra.Command{
		Use: "why USER OPERATION [TOPIC]", Short: "Say whether a user may do something, and by which rule", Args: cobra.RangeArgs(2, 3),
		Long: `Say whether a user may do something with a topic, a group, a transactional id or the cluster, and which rule decides. For the user * it says
so of everybody that a rule or super.users names, and of all others as User:*.`,
		Example: `  streambus acl why alice write orders
  streambus acl why '*' read --group billing`,
	}
	c.RunE = r.on(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
		if len(args) == 3 {
			u.topic = args[2]
		}
		all, cure, err := u.decide(ctx, a, principal(args[0]), args[1])
		if err == nil && len(all) == 1 && !r.format.json {
			fmt.Fprintln(c.OutOrStdout(), all[0].Why)
			if cure != "" {
				fmt.Fprintln(c.ErrOrStderr(), "to allow it:", cure)
			}
			return nil
		} else if err != nil {
			return err
		}
		return rows(c, r.format, all)
	})
	f := c.Flags()
	f.StringVar(&u.host, "host", "", "`ADDRESS` that the user comes from; without it rules for addresses and CIDR ranges do not count")
	f.StringVar(&u.group, "group", "", "`NAME` of a group, in place of the topic")
	f.StringVar(&u.transactionalID, "transactional-id", "", "`ID`, in place of the topic")
	f.BoolVar(&u.cluster, "cluster", false, "the cluster, in place of the topic")
	return c
}

// decide asks the cluster for its rules, and decides by them as it does. cure is the command that would allow the last of what is denied; "": all is
// allowed, or no command would.
func (u *rules) decide(ctx context.Context, a *admin.Client, who, operation string) (all []decision, cure string, err error) {
	op, ok := acl.ParseOp(operation)
	if !ok {
		return nil, "", fmt.Errorf("%w: %q is no operation: read, write, create, delete, alter, describe, …", errUsage, operation)
	}
	var on []acl.Type
	var name string
	for _, x := range []struct {
		on   acl.Type
		name string
	}{{acl.Topic, u.topic}, {acl.Group, u.group}, {acl.TransactionalID, u.transactionalID}, {acl.Cluster, map[bool]string{true: acl.ClusterName}[u.cluster]}} {
		if x.name != "" {
			on, name = append(on, x.on), x.name
		}
	}
	if len(on) != 1 {
		return nil, "", fmt.Errorf("%w: say with what: a TOPIC, --group, --transactional-id or --cluster, one of them", errUsage)
	}
	var host netip.Addr
	if u.host != "" {
		var err error
		if host, err = netip.ParseAddr(u.host); err != nil {
			return nil, "", fmt.Errorf("%w: --host %q is no address", errUsage, u.host)
		}
	}
	set, known, err := ruleSet(ctx, a)
	if err != nil {
		return nil, "", err
	}
	if who != acl.AllUsers {
		known = []string{who}
	}
	all = make([]decision, len(known))
	for i, p := range known {
		v := set.Explain(p, host, op, on[0], name)
		all[i] = decision{p, v.Allowed, v.String()}
		if !v.Allowed && v.Rule == nil {
			cure = audit.GrantHint(p, audit.Action{Op: op, Type: on[0], Name: name}, v)
		}
	}
	return all, cure, nil
}

// ruleSet is what decides on a cluster, and whom it knows. Settings that the cluster does not tell are taken for unset.
func ruleSet(ctx context.Context, a *admin.Client) (*acl.Set, []string, error) {
	listed, err := a.ACLs(ctx, admin.ACL{})
	if err != nil {
		return nil, nil, err
	}
	brokers, err := a.Brokers(ctx)
	if err != nil {
		return nil, nil, err
	}
	settings, err := a.Settings(ctx, admin.Resource{Broker: strconv.Itoa(int(brokers[0].ID))}, true)
	if err != nil {
		return nil, nil, err
	}
	var o acl.Options
	for _, s := range settings {
		switch s.Key {
		case "super.users":
			for p := range strings.SplitSeq(s.Value, ";") {
				if p = strings.TrimSpace(p); p != "" {
					o.Super = append(o.Super, p)
				}
			}
		case "allow.everyone.if.no.acl.found":
			o.AllowIfNoACL = s.Value == "true"
		}
	}
	known := append([]string{acl.AllUsers}, o.Super...)
	rules := make([]acl.Rule, 0, len(listed))
	for _, l := range listed {
		rule, err := acl.Parse(l.Resource, l.Pattern, l.Name, l.Principal, l.Host, l.Operation, l.Permission)
		if err != nil {
			return nil, nil, err
		}
		rules, known = append(rules, rule), append(known, l.Principal)
	}
	slices.Sort(known)
	return acl.New(slices.Values(rules), o), slices.Compact(known), nil
}
