package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/change"
)

const quotaKeysHelp = `
Quota keys:

  producer_byte_rate        produced bytes per second: a number, 10MB (10,000,000) or 10MiB (10,485,760)
  consumer_byte_rate        fetched bytes per second, in the same format
  request_percentage        CPU time, in percent of one core: 200 is two cores
  controller_mutation_rate  partitions created and deleted per second
  connection_creation_rate  connections per second; the only quota of an IP address

Quotas apply per broker. The broker throttles a client that exceeds one: it returns a throttle time and reads no requests
from that client meanwhile.`

const quotaEntitiesHelp = `
A quota applies to a user, a client ID, a user and client ID, or an IP address. --user-default, --client-id-default and
--ip-default select the default for entities without a quota of their own.

Only the most specific quota applies: user and client ID, user, --user-default, client ID, --client-id-default. Without
authentication every client is the user ANONYMOUS. In that case use --client-id, and do not set --user-default, which would
take precedence.`

func quotasCommand(r *remote) *cobra.Command {
	c := &cobra.Command{
		Use: "quotas", Short: "List, set and remove client quotas", Args: cobra.NoArgs,
		Long: `List client quotas. The flags filter the list; an omitted flag matches everything.
` + quotaEntitiesHelp + "\n" + quotaKeysHelp,
		Example: `  streambus cluster quotas
  streambus cluster quotas --user alice
  streambus cluster quotas set --client-id backfill producer_byte_rate=10MB`,
	}
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.Quota, error) {
		filter, err := entityOf(c)
		if err != nil {
			return nil, err
		}
		return a.Quotas(ctx, filter)
	})
	entityFlags(c)
	c.AddCommand(quotasSet(r), quotasRemove(r))
	return c
}

func quotasSet(r *remote) *cobra.Command {
	var dry bool
	c := &cobra.Command{
		Use: "set KEY=VALUE...", Short: "Set quotas of a user, a client ID, both, or an IP address",
		Long: `Set quotas of a user, a client ID, both, or an IP address. The change is atomic, and leaves the entity's other quotas alone.
` + quotaEntitiesHelp + "\n" + quotaKeysHelp,
		Example: `  streambus cluster quotas set --client-id backfill producer_byte_rate=10MB consumer_byte_rate=20MB
  streambus cluster quotas set --user alice --client-id app producer_byte_rate=10MB request_percentage=50
  streambus cluster quotas set --user alice --client-id-default consumer_byte_rate=5MiB  # alice's other client IDs
  streambus cluster quotas set --user-default producer_byte_rate=1MB                     # each user without a quota
  streambus cluster quotas set --ip 10.0.0.7 connection_creation_rate=20`,
		ValidArgsFunction: completeQuotas("="),
	}
	c.RunE = reporting(r, func(ctx context.Context, a *admin.Client, args []string) (change.Report, error) {
		of, err := requiredEntity(c)
		if err != nil {
			return change.Report{}, err
		}
		if len(args) == 0 {
			return change.Report{}, fmt.Errorf("%w: specify quotas as KEY=VALUE; valid keys for %s: %s", errUsage, of,
				strings.Join(admin.QuotaKeys(of), ", "))
		}
		return change.SetQuotas(ctx, a, of, args, dry)
	})
	entityFlags(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "validate the request without applying it")
	return c
}

func quotasRemove(r *remote) *cobra.Command {
	var dry bool
	c := &cobra.Command{
		Use: "remove KEY...", Short: "Remove quotas of a user, a client ID, both, or an IP address",
		Long: `Remove quotas of a user, a client ID, both, or an IP address. The change is atomic, and the column VALUE shows the old value.
A less specific quota may apply afterwards. A quota that was not set is shown as not_set, and is not an error.
` + "`streambus cluster quotas` with the same flags lists the current quotas.\n" + quotaEntitiesHelp,
		Example: `  streambus cluster quotas remove --user alice producer_byte_rate
  streambus cluster quotas remove --user alice --client-id app producer_byte_rate request_percentage
  streambus cluster quotas remove --ip 10.0.0.7 connection_creation_rate`,
		ValidArgsFunction: completeQuotas(""),
	}
	c.RunE = reporting(r, func(ctx context.Context, a *admin.Client, args []string) (change.Report, error) {
		of, err := requiredEntity(c)
		if err != nil {
			return change.Report{}, err
		}
		if len(args) == 0 {
			return change.Report{}, fmt.Errorf("%w: specify the quotas to remove; valid keys for %s: %s", errUsage, of,
				strings.Join(admin.QuotaKeys(of), ", "))
		}
		return change.RemoveQuotas(ctx, a, of, args, dry)
	})
	entityFlags(c)
	ifExistsFlag(c, "none of the quotas is set")
	c.Flags().BoolVar(&dry, "dry-run", false, "validate the request without applying it")
	return c
}

// entityFlags adds the flags --TYPE NAME and --TYPE-default for each of admin.EntityTypes.
func entityFlags(c *cobra.Command) {
	f := c.Flags()
	f.String("user", "", "the user `NAME`")
	f.Bool("user-default", false, "all users without a quota of their own")
	f.String("client-id", "", "the client `ID`")
	f.Bool("client-id-default", false, "all client IDs without a quota of their own")
	f.String("ip", "", "the IP `ADDRESS`")
	f.Bool("ip-default", false, "all IP addresses without a quota of their own")
}

// entityOf returns the entity that the flags select, which is empty without flags. An empty name, as from an unset
// shell variable, is an error, because it would silently select the default entity.
func entityOf(c *cobra.Command) (admin.Entity, error) {
	of := admin.Entity{}
	for _, kind := range admin.EntityTypes {
		name := c.Flags().Lookup(kind)
		byDefault, err := c.Flags().GetBool(kind + "-default")
		switch {
		case err != nil:
			return nil, err
		case name.Changed && byDefault:
			return nil, fmt.Errorf("%w: specify --%s or --%s-default, not both", errUsage, kind, kind)
		case name.Changed && name.Value.String() == "":
			return nil, fmt.Errorf("%w: --%s is empty; use --%s-default for the default quota", errUsage, kind, kind)
		case name.Changed || byDefault:
			of[kind] = name.Value.String()
		}
	}
	if _, address := of["ip"]; address && len(of) > 1 {
		return nil, fmt.Errorf("%w: an IP address cannot be combined with a user or a client ID", errUsage)
	}
	return of, nil
}

// requiredEntity is entityOf for commands that need an entity.
func requiredEntity(c *cobra.Command) (admin.Entity, error) {
	of, err := entityOf(c)
	if err == nil && len(of) == 0 {
		err = fmt.Errorf("%w: specify an entity: --user NAME, --client-id ID, both, or --ip ADDRESS (for defaults: --user-default, --client-id-default, --ip-default)", errUsage)
	}
	return of, err
}

// completeQuotas completes the entity's quota keys that are not yet given, and appends end to each.
func completeQuotas(end string) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		of, err := entityOf(c)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		var all []cobra.Completion
		for _, key := range admin.QuotaKeys(of) {
			given := slices.ContainsFunc(args, func(arg string) bool { k, _, _ := strings.Cut(arg, "="); return k == key })
			if !given && strings.HasPrefix(key, typed) {
				all = append(all, key+end)
			}
		}
		directive := cobra.ShellCompDirectiveNoFileComp
		if end != "" {
			directive |= cobra.ShellCompDirectiveNoSpace
		}
		return all, directive
	}
}
