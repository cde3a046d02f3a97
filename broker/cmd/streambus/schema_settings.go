package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/wire/schema"
)

func schemaCompatibility(r *remote) *cobra.Command {
	var level, policy string
	var change settingChange
	type row struct {
		Subject string `json:"subject"`
		Level   string `json:"level"`
		Policy  string `json:"policy"`
		Source  string `json:"source"`
	}
	c := &cobra.Command{
		Use: "compatibility [SUBJECT]", Short: "Show or set which changes a subject allows", Args: cobra.MaximumNArgs(1),
		Long: `Show or set the compatibility level of a subject. Without a subject, the command applies to the default for all subjects.

  BACKWARD   the new schema can read data of the latest version: upgrade consumers first (the default)
  FORWARD    the latest version can read data of the new schema: upgrade producers first
  FULL       both
  NONE       any change is allowed

BACKWARD_TRANSITIVE, FORWARD_TRANSITIVE and FULL_TRANSITIVE compare with every version, not only the latest.

The policy matters only for JSON Schema. STRICT assumes that producers may write any property that their schema does not forbid,
so it refuses a new property in an open object. LENIENT assumes that they write only the declared ones. Both follow Confluent's
registry. SOUND accepts only a change after which every document provably stays valid.`,
		Example: `  streambus schema compatibility orders-value
  streambus schema compatibility orders-value --set FULL_TRANSITIVE
  streambus schema compatibility --policy LENIENT`,
		PreRunE: func(c *cobra.Command, _ []string) error {
			change.fields = map[string]any{}
			if c.Flags().Changed("set") {
				parsed, err := schema.ParseLevel(level)
				if err != nil {
					return fmt.Errorf("%w: --set: %w", errUsage, err)
				}
				change.fields["compatibility"] = parsed
			}
			if c.Flags().Changed("policy") {
				change.fields["compatibilityPolicy"] = strings.ToUpper(policy)
			}
			return nil
		},
		RunE: r.withRegistry(func(ctx context.Context, c *cobra.Command, registry *admin.Registry, args []string) error {
			subject := strings.Join(args, "")
			field, source, err := change.apply(ctx, registry, admin.SchemaConfig, subject)
			if err != nil {
				return err
			}
			policy := cmp.Or(field("compatibilityPolicy"), string(schema.Strict))
			return printRows(c, r.format, []row{{subject, field("compatibility"), policy, source}})
		}),
	}
	c.Flags().StringVar(&level, "set", "", "set the compatibility `LEVEL`")
	c.Flags().StringVar(&policy, "policy", "", "set the `POLICY` for JSON Schema: STRICT, LENIENT or SOUND")
	c.Flags().BoolVar(&change.reset, "reset", false, "remove the subject's own configuration, so that the default applies")
	c.MarkFlagsMutuallyExclusive("reset", "set")
	c.MarkFlagsMutuallyExclusive("reset", "policy")
	return c
}

func schemaMode(r *remote) *cobra.Command {
	var mode string
	var change settingChange
	type row struct {
		Subject string `json:"subject"`
		Mode    string `json:"mode"`
		Source  string `json:"source"`
	}
	c := &cobra.Command{
		Use: "mode [SUBJECT]", Short: "Show or set whether a subject accepts changes", Args: cobra.MaximumNArgs(1),
		Long: `Show or set the mode of a subject. Without a subject, the command applies to the default for all subjects.

  READWRITE  schemas can be registered and deleted (the default)
  READONLY   nothing can be changed; producers with a registered schema keep working
  IMPORT     a registration chooses its ID and version, and is not checked for compatibility`,
		Example: `  streambus schema mode
  streambus schema mode orders-value --set READONLY
  streambus schema mode orders-value --reset`,
		RunE: r.withRegistry(func(ctx context.Context, c *cobra.Command, registry *admin.Registry, args []string) error {
			if c.Flags().Changed("set") {
				change.fields = map[string]any{"mode": strings.ToUpper(mode)}
			}
			subject := strings.Join(args, "")
			field, source, err := change.apply(ctx, registry, admin.SchemaMode, subject)
			if err != nil {
				return err
			}
			return printRows(c, r.format, []row{{subject, field("mode"), source}})
		}),
	}
	c.Flags().StringVar(&mode, "set", "", "set the `MODE`")
	c.Flags().BoolVar(&change.force, "force", false, "allow IMPORT although there are schemas")
	c.Flags().BoolVar(&change.reset, "reset", false, "remove the subject's own mode, so that the default applies")
	c.MarkFlagsMutuallyExclusive("reset", "set")
	return c
}

// settingChange is what the flags ask of a configuration or mode. It can be nothing.
type settingChange struct {
	fields       map[string]any
	reset, force bool
}

// apply makes the change. It returns the fields that are then in effect, and whether they are the subject's own.
func (s settingChange) apply(ctx context.Context, registry *admin.Registry, setting admin.SchemaSetting, subject string) (
	field func(string) string, source string, err error) {
	if s.reset || len(s.fields) > 0 {
		if err := registry.SetSetting(ctx, setting, subject, s.fields, s.force); err != nil {
			return nil, "", err
		}
	}
	own, err := registry.Setting(ctx, setting, subject, false)
	if err != nil {
		return nil, "", err
	}
	source = "default"
	if own != nil && subject != "" {
		source = "subject"
	}
	effective, err := registry.Setting(ctx, setting, subject, true)
	return func(name string) string { text, _ := effective[name].(string); return text }, source, err
}
