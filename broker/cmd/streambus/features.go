package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
)

func featuresCommand(r *remote, show func(use, short string, run func(*cobra.Command, []string) error) *cobra.Command) *cobra.Command {
	c := show("features", "List or set feature levels",
		listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.Feature, error) {
			return a.Features(ctx)
		}))
	c.Long = `List each feature's finalized level, and the range of levels that all live brokers support.

An upgrade keeps the old levels, so that old and new brokers interoperate and an upgraded broker can be rolled back. When
all brokers are upgraded, ` + "`streambus cluster features set`" + ` enables the new behavior.`
	c.AddCommand(setFeaturesCommand(r))
	return c
}

func setFeaturesCommand(r *remote) *cobra.Command {
	var down, dry bool
	c := &cobra.Command{
		Use: "set NAME=LEVEL...", Short: "Change the cluster's feature levels", Args: cobra.MinimumNArgs(1),
		Long:    `Change the cluster's feature levels. If any broker does not support one of the levels, none is changed.`,
		Example: "  streambus cluster features set transaction.version=2\n  streambus cluster features set group.version=0 --downgrade",
	}
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Result, error) {
		levels := map[string]int16{}
		for _, arg := range args {
			name, level, _ := strings.Cut(arg, "=")
			n, err := strconv.ParseInt(level, 10, 16)
			if err != nil || name == "" || n < 0 {
				return nil, fmt.Errorf("%w: %q must be NAME=LEVEL, as in transaction.version=2; `streambus cluster features` lists them", errUsage, arg)
			}
			levels[name] = int16(n)
		}
		return a.SetFeatures(ctx, levels, down, dry)
	})
	c.Flags().BoolVar(&down, "downgrade", false, "allow lowering a level")
	c.Flags().BoolVar(&dry, "dry-run", false, "validate the request without applying it")
	return c
}
