package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/change"
	"github.com/streambus/streambus/internal/columns"
)

// registryVariable is the environment variable with the default of --schema-registry.
const registryVariable = "STREAMBUS_SCHEMA_REGISTRY"

const registryHelp = `
The registry is the one at --schema-registry, else at $` + registryVariable + `, else the one built into the cluster at
--bootstrap-server. Any registry with Confluent's REST API works. The --tls and --sasl flags apply to it too, unless the URL
has its own credentials, as in https://USER:PASSWORD@HOST; put such a URL in the variable, where other users cannot see it.`

func schemaCommand() *cobra.Command {
	r := &remote{}
	c := parent("schema", "Manage the Avro, Protobuf and JSON schemas in the schema registry",
		`Register, check, read and delete schemas. A subject is the history of one schema. Serializers use the subject TOPIC-value for
the values of a topic, and TOPIC-key for its keys.
`+registryHelp, schemaRegister(r), schemaCheck(r), schemaList(r), schemaGet(r), schemaDelete(r), schemaCompatibility(r),
		schemaMode(r), schemaImport(r), schemaAdopt(r))
	c.Example = `  streambus schema register orders-value order.avsc
  streambus schema check orders-value order-v2.avsc
  streambus topic produce orders --encode < orders.ndjson
  streambus topic consume orders --decode --from start`
	r.flags(c)
	r.registryFlag(c.PersistentFlags())
	return c
}

func (r *remote) registryFlag(f *pflag.FlagSet) {
	f.StringVar(&r.registry, "schema-registry", "", "`URL` of the schema registry; environment "+registryVariable+
		" (default: the cluster's own)")
}

func (r *remote) openRegistry(ctx context.Context, a *admin.Client) (*admin.Registry, error) {
	if address := cmp.Or(r.registry, os.Getenv(registryVariable)); address != "" {
		return admin.OpenRegistry(address, r.o)
	}
	return a.Registry(ctx)
}

// registryCommand is the body of a command that uses the schema registry.
type registryCommand func(ctx context.Context, c *cobra.Command, registry *admin.Registry, args []string) error

// withRegistry is withClient for a command that uses the schema registry.
func (r *remote) withRegistry(f registryCommand) func(*cobra.Command, []string) error {
	return r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
		if len(args) > 0 && strings.TrimSpace(args[0]) == "" { // as from an unset shell variable; it would select the whole registry
			return fmt.Errorf("%w: the subject is empty", errUsage)
		}
		registry, err := r.openRegistry(ctx, a)
		if err != nil {
			return err
		}
		defer registry.Close()
		return f(ctx, c, registry, args)
	})
}

// versionFlag is a version number, admin.LatestVersion, or 0 if it is not set.
type versionFlag int

// String implements pflag.Value.
func (v *versionFlag) String() string {
	if *v == admin.LatestVersion {
		return "latest"
	}
	return strconv.Itoa(int(*v))
}

// Set implements pflag.Value.
func (v *versionFlag) Set(s string) error {
	s = change.Digits(s)
	n, err := strconv.ParseInt(s, 10, 32)
	if s == "latest" {
		n = admin.LatestVersion
	} else if err != nil || n < 1 {
		return errors.New("must be a version number or latest")
	}
	*v = versionFlag(n)
	return nil
}

// Type implements pflag.Value.
func (v *versionFlag) Type() string { return "N|latest" }

func schemaRegister(r *remote) *cobra.Command {
	var file schemaFile
	c := &cobra.Command{
		Use: "register SUBJECT FILE", Short: "Register a schema as the next version of a subject", Args: cobra.ExactArgs(2),
		Long: `Register a schema as the next version of a subject, and print its version and ID. Registering an existing schema again
changes nothing. The registry refuses a schema that violates the subject's compatibility level, and says why.
` + schemaFileHelp,
		Example: `  streambus schema register orders-value order.avsc
  streambus schema register common/money.proto common/money.proto    # a file that order.proto imports
  streambus schema register orders-value order.proto
  streambus schema register carts-value cart.avsc --reference shop.Order=orders-value@2`,
		RunE: r.withRegistry(func(ctx context.Context, c *cobra.Command, registry *admin.Registry, args []string) error {
			v, err := file.read(ctx, c, registry, args[0], args[1])
			if err == nil {
				v, err = registry.Register(ctx, v)
			}
			if err != nil {
				return err
			}
			return r.printReport(c, change.Registered(v), nil)
		}),
	}
	file.flags(c)
	return c
}

func schemaCheck(r *remote) *cobra.Command {
	var file schemaFile
	var version versionFlag
	var ifExists *bool
	c := &cobra.Command{
		Use: "check SUBJECT FILE", Short: "Check whether a schema can be registered, without registering it", Args: cobra.ExactArgs(2),
		Long: `Check a schema against a subject's compatibility level. If it is incompatible, the command prints one line per conflict,
with the place in the schema and a remedy, and exits with code 1. Run it in a build pipeline before producers are deployed.

It also exits with 1 if the subject does not exist, since nothing was compared. Pass --if-exists where the schema may be the
subject's first version.
` + schemaFileHelp,
		Example: `  streambus schema check orders-value order.avsc
  streambus schema check orders-value order.avsc --version 1`,
		RunE: r.withRegistry(func(ctx context.Context, c *cobra.Command, registry *admin.Registry, args []string) error {
			v, err := file.read(ctx, c, registry, args[0], args[1])
			if err != nil {
				return err
			}
			v.Version = int(version)
			reasons, err := registry.Check(ctx, v)
			isNew := err == nil && reasons == nil && registry.Lacks(ctx, v.Subject)
			switch {
			case err != nil:
				return err
			case r.format.json:
				err = printJSON(c.OutOrStdout(), map[string]any{"compatible": reasons == nil,
					"reasons": append([]string{}, reasons...), "subject_exists": !isNew})
			case isNew:
				_, err = fmt.Fprintln(columns.Fit(c.OutOrStdout()), change.NoSubject(v.Subject).Summary)
			default:
				_, err = fmt.Fprintln(columns.Fit(c.OutOrStdout()), cmp.Or(strings.Join(reasons, "\n"), "compatible"))
			}
			if reasons != nil {
				return fmt.Errorf("%s is not compatible with %s", args[1], args[0])
			}
			if isNew && !*ifExists {
				return errNothingMatched
			}
			return err
		}),
	}
	file.flags(c)
	c.Flags().Var(&version, "version", "check against this version only (default: those that the compatibility level covers)")
	ifExists = ifExistsFlag(c, "the subject does not exist")
	return c
}

func schemaList(r *remote) *cobra.Command {
	var deleted bool
	c := &cobra.Command{
		Use: "list [SUBJECT]", Short: "List the subjects with their latest version, or the versions of one",
		Args: cobra.MaximumNArgs(1),
		Example: `  streambus schema list
  streambus schema list orders-value --deleted`,
		RunE: r.withRegistry(func(ctx context.Context, c *cobra.Command, registry *admin.Registry, args []string) (err error) {
			subjects := args
			if len(args) == 0 {
				if subjects, err = registry.Subjects(ctx, deleted); err != nil {
					return err
				}
			}
			versions, err := registry.Versions(ctx, subjects, deleted, len(args) == 0)
			return printResult(c, r, change.VersionRows(versions...), err)
		}),
	}
	c.Flags().BoolVar(&deleted, "deleted", false, "include soft-deleted versions")
	return c
}

func schemaGet(r *remote) *cobra.Command {
	var id string
	version := versionFlag(admin.LatestVersion)
	c := &cobra.Command{
		Use: "get [SUBJECT]", Short: "Print a version of a subject, or the schema with an ID", Args: cobra.MaximumNArgs(1),
		Long: `Print the text of a schema. With --format json, the output also has its ID, type, references and metadata. With --id, a
subject only selects the context in which to look.`,
		Example: `  streambus schema get orders-value
  streambus schema get --id 7
  diff <(streambus schema get orders-value --version 1) <(streambus schema get orders-value)`,
		PreRunE: func(c *cobra.Command, args []string) error {
			if id == "" && len(args) == 0 || id != "" && c.Flags().Changed("version") {
				return fmt.Errorf("%w: specify a subject, optionally with --version, or else --id", errUsage)
			}
			return nil
		},
		RunE: r.withRegistry(func(ctx context.Context, c *cobra.Command, registry *admin.Registry, args []string) (err error) {
			var v admin.SchemaVersion
			if id != "" {
				v, err = registry.SchemaByID(ctx, id, strings.Join(args, ""))
			} else {
				v, err = registry.Version(ctx, args[0], int(version))
			}
			if err != nil {
				return err
			}
			if r.format.json {
				return printJSON(c.OutOrStdout(), v)
			}
			_, err = io.WriteString(terminalSafe(c.OutOrStdout()), strings.TrimSuffix(v.Schema, "\n")+"\n")
			return err
		}),
	}
	c.Flags().Var(&version, "version", "the version to print")
	c.Flags().StringVar(&id, "id", "", "print the schema with this `ID` or GUID")
	return c
}

func schemaDelete(r *remote) *cobra.Command {
	var version versionFlag
	var permanent bool
	c := &cobra.Command{
		Use: "delete SUBJECT", Short: "Delete a subject, or one of its versions", Args: cobra.ExactArgs(1),
		Long: `Soft-delete a subject or a version. It no longer counts in compatibility checks, but consumers can still get the schema by
its ID. After --permanent, records that were written with it can no longer be decoded. A version that another schema
references cannot be deleted.`,
		Example: `  streambus schema delete orders-value --version latest
  streambus schema delete test-value --permanent --yes`,
		RunE: r.withRegistry(func(ctx context.Context, c *cobra.Command, registry *admin.Registry, args []string) error {
			r.yes = r.yes || !permanent // a soft deletion loses nothing
			return r.carryOut(ctx, c, nil, change.DeleteSchema{Subject: args[0], Version: int(version), Permanent: permanent,
				Delete: registry.Delete, List: func(ctx context.Context, subject string, deleted bool) ([]admin.SchemaVersion, error) {
					return registry.Versions(ctx, []string{subject}, deleted, false)
				}})
		}),
	}
	c.Flags().Var(&version, "version", "delete only this version")
	c.Flags().BoolVar(&permanent, "permanent", false, "also remove the schemas, so that their IDs no longer resolve")
	r.yesFlag(c)
	return c
}
