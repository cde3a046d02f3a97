package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/base/setaside"
	"github.com/streambus/streambus/internal/text"
)

// copySelector finds the old copies that a command's arguments and its flag --broker name.
type copySelector struct{ brokers []string }

// find returns the named copies, or all of them if there are no names.
func (s *copySelector) find(ctx context.Context, a *admin.Client, names []string) ([]admin.OldCopy, error) {
	ids, err := brokerIDs(s.brokers)
	if err != nil {
		return nil, err
	}
	all, err := a.OldCopies(ctx, ids...)
	if len(names) == 0 {
		return all, err
	}
	var found []admin.OldCopy
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		named := slices.DeleteFunc(slices.Clone(all), func(c admin.OldCopy) bool { return c.Name != name })
		if len(named) == 0 {
			return nil, errors.Join(err, fmt.Errorf("found no old copy %q; `streambus cluster set-aside` lists the names", name))
		}
		if len(named) > 1 {
			return nil, fmt.Errorf("%w: several brokers have an old copy %q; choose one with --broker", errUsage, name)
		}
		found = append(found, named[0])
	}
	return found, nil
}

func setAsideCommand(r *remote) *cobra.Command {
	s := new(copySelector)
	list := &cobra.Command{Use: "list", Short: "List the old copies", Args: cobra.NoArgs,
		Example: "  streambus cluster set-aside list --broker 2", RunE: listing(r, s.find)}
	c := parent("set-aside", "List, inspect and delete old copies of records", `List, inspect and delete the old copies in the brokers' set-aside/ directories. A broker moves records there instead of
deleting them, if it cannot tell that they exist elsewhere. The state says what becomes of a copy:

  pending      the broker deletes it once the other replicas or the bucket have confirmed its records
  unconfirmed  a crash left it, and its records were probably never committed; the broker deletes it once two other
               replicas show that, or with the topic's retention (not before EXPIRES), or with the topic
  kept         it may differ from the replicas, and only you delete it
  last_copy    it has committed records that the replicas lack, and only you delete it

The commands need DescribeConfigs on the cluster, and delete also needs Alter.`,
		list, inspectCopiesCommand(r, s), deleteCopiesCommand(r, s))
	c.RunE = list.RunE
	c.Example = "  streambus cluster set-aside\n  streambus cluster set-aside inspect orders-0.1798761600000000000"
	c.PersistentFlags().StringSliceVar(&s.brokers, "broker", nil, "`ID,...` of the brokers to ask; the default is all")
	return c
}

func inspectCopiesCommand(r *remote, s *copySelector) *cobra.Command {
	return &cobra.Command{
		Use: "inspect NAME...", Short: "Show the offsets, record counts and times of old copies", Args: cobra.MinimumNArgs(1),
		Long: `Show the offsets, record counts and times of old copies. The broker reads their batch headers. To print the records, run
streambus log dump --values PATH on that broker's machine.`,
		Example: "  streambus cluster set-aside inspect orders-0.1798761600000000000",
		RunE: listing(r, func(ctx context.Context, a *admin.Client, names []string) (all []admin.OldCopyContents, err error) {
			copies, err := s.find(ctx, a, names)
			for _, x := range copies {
				contents, err := a.InspectOldCopy(ctx, x.Broker, x.Name)
				if err != nil {
					return all, err
				}
				all = append(all, contents)
			}
			return all, err
		}),
	}
}

func deleteCopiesCommand(r *remote, s *copySelector) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "delete NAME...", Short: "Delete old copies", Args: cobra.MinimumNArgs(1),
		Long: `Delete old copies. Records that exist only there are lost. A copy in the state pending or last_copy also needs --force,
because it has committed records that no replica has confirmed. The broker frees the space in the background.`,
		Example: "  streambus cluster set-aside delete orders-0.1798761600000000000 --yes",
	}
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, names []string) (done []admin.Result, err error) {
		copies, err := s.find(ctx, a, names)
		if err != nil {
			return nil, err
		}
		for _, x := range copies {
			if !force && x.State != setaside.Unconfirmed && x.State != setaside.Kept {
				return nil, fmt.Errorf("nothing was deleted: %s (%s) has committed records that no replica has confirmed; "+
					"save them with `streambus log dump --values`, and add --force", x.Name, x.State)
			}
		}
		if err := r.confirm(c, "delete the records in %s", text.Abridge(names, 5, ", ")); err != nil {
			return nil, err
		}
		for _, x := range copies {
			if err := a.DeleteOldCopy(ctx, x.Broker, x.Name); err != nil {
				return done, err
			}
			done = append(done, admin.Result{Kind: "copy", Name: x.Name, Done: "deleted"})
		}
		return done, nil
	})
	c.Flags().BoolVar(&force, "force", false, "also delete copies in the state pending or last_copy")
	r.yesFlag(c)
	return c
}
