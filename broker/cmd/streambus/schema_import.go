package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
)

// migration holds the flags of a command that makes the registry equal to another one.
type migration struct {
	address string
	from    admin.Options
	o       admin.ImportOptions
}

func (m *migration) flags(c *cobra.Command, r *remote) {
	f := c.Flags()
	f.StringVar(&m.address, "from", "", "`URL` of the source registry")
	f.StringVar(&m.from.User, "from-user", "", "user `NAME` or API key for the source")
	f.StringVar(&m.from.PasswordFile, "from-password-file", "", "`FILE` whose first line is that user's password")
	f.StringVar(&m.from.TokenFile, "from-token-file", "", "`FILE` with a bearer token for the source")
	f.StringVar(&m.from.CAFile, "from-tls-ca", "", "--tls-ca `FILE` for the source")
	f.StringVar(&m.from.CertFile, "from-tls-cert", "", "--tls-cert `FILE` for the source")
	f.StringVar(&m.from.KeyFile, "from-tls-key", "", "--tls-key `FILE` for the source")
	f.BoolVar(&m.o.DryRun, "dry-run", false, "only print the plan and the warnings, and fail if there is a conflict")
	f.BoolVar(&m.o.Prune, "prune", false, "permanently delete the versions and settings that the source lacks")
	f.BoolVar(&m.o.Merge, "merge", false, "keep the versions and settings that the source lacks")
	f.StringArrayVar(&m.o.Waive, "waive", nil,
		"accept that one `KIND[:NAME]` of verification cannot finish: id:denied, id:unchecked, or id for both; repeatable")
	c.MarkFlagsMutuallyExclusive("prune", "merge")
	r.yesFlag(c)
}

// run opens the source, migrates, and prints the result.
func (m *migration) run(ctx context.Context, c *cobra.Command, r *remote,
	migrate func(context.Context, *admin.Registry, admin.ImportOptions) (admin.Imported, error)) error {
	m.from.Timeout = r.o.Timeout
	source, err := admin.OpenRegistry(m.address, m.from)
	if err != nil {
		return fmt.Errorf("--from: %w", err)
	}
	defer source.Close()
	if m.o.Prune && !m.o.DryRun {
		if err := r.confirm(c, "permanently delete the schemas that %s lacks", source); err != nil {
			return err
		}
	}
	m.o.Progress = func(line string) { fmt.Fprintln(terminalSafe(c.ErrOrStderr()), line) }
	result, err := migrate(ctx, source, m.o)
	if err != nil {
		return err
	}
	if m.o.DryRun {
		m.o.Progress("dry run: there are no conflicts, and nothing was copied")
	}
	return printRows(c, r.format, []admin.Imported{result})
}

func schemaImport(r *remote) *cobra.Command {
	var m migration
	c := &cobra.Command{
		Use: "import --from URL", Short: "Copy another registry, keeping its IDs and version numbers", Args: cobra.NoArgs,
		Long: `Copy all subjects of another registry over its REST API, with their IDs, version numbers, references and soft-deleted
versions. Configurations, aliases, modes other than the global one and IMPORT, and the highest ID are copied too. A schema that
this registry would refuse is copied as it is, with a warning. Use this for a registry that keeps no _schemas topic for mirror
to copy, such as Confluent Cloud's.

The command copies nothing if the target already uses one of the IDs or versions differently. It keeps the versions and settings
that only the target has, and names them. To end with equal registries, add --exact, which fails if there are any, or --prune,
which deletes them. The command exits with code 0 only after it has compared the result with the source, and it can be repeated.
Before the last run, stop the source's writes; afterwards, point the clients at the new registry. Importing requires AlterConfigs
on the cluster.`,
		Example: `  streambus schema import --from http://old-registry:8081 --dry-run
  streambus schema import --from http://old-registry:8081 --exact
  streambus schema import --from https://registry.example.com --from-user KEY --from-password-file secret.txt`,
		RunE: r.withRegistry(func(ctx context.Context, c *cobra.Command, registry *admin.Registry, _ []string) error {
			return m.run(ctx, c, r, registry.Import)
		}),
	}
	m.flags(c, r)
	c.Flags().BoolVar(&m.o.Exact, "exact", false, "fail if the target has versions or settings that the source lacks")
	c.MarkFlagsMutuallyExclusive("exact", "prune", "merge")
	_ = c.MarkFlagRequired("from") // the flag exists
	return c
}
