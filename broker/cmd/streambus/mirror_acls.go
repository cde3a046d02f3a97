package main

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/console/aclclient"
)

func (m *mirrorFlags) aclsCommand() *cobra.Command {
	var sourceUser string
	var standby bool
	c := &cobra.Command{
		Use: "acls USER", Short: "Print the ACLs that the mirror needs on both clusters", Args: cobra.ExactArgs(1),
		Long: `Print the commands that grant the mirror's user its permissions, for the given --topic, --acls and --quotas. The command
connects to nothing. Its output is a shell script, which takes an administrator's connection flags for each cluster from the
variables SOURCE and TARGET. The commands work against Apache Kafka too.`,
		Example: `  streambus mirror acls mirror --topic 'orders-*'
  streambus mirror acls mirror --standby --quotas >grant.sh
  SOURCE='--command-config a.properties' TARGET='--command-config b.properties' sh -e grant.sh`,
		RunE: func(c *cobra.Command, args []string) error {
			if args[0] == "" {
				return fmt.Errorf("%w: name the mirror's user", errUsage)
			}
			source, asTarget, sourceErr := admin.MirrorACLs(m.o, aclclient.Principal(cmp.Or(sourceUser, args[0])))
			_, target, err := admin.MirrorACLs(m.o, aclclient.Principal(args[0]))
			if err := cmp.Or(sourceErr, err); err != nil {
				return err
			}
			if standby {
				source = asTarget
			}
			if m.format.json {
				return printJSON(c.OutOrStdout(), map[string][]admin.ACL{"source": source, "target": target})
			}
			_, err = fmt.Fprint(c.OutOrStdout(), "# With allow.everyone.if.no.acl.found=true, a resource's first ACL locks all\n"+
				"# other users out of it. On such a cluster, grant the applications access first.\n",
				grantCommands("SOURCE", source), grantCommands("TARGET", target))
			return err
		},
	}
	c.Flags().StringVar(&sourceUser, "from-user", "", "the mirror's `USER` on the source, if it differs")
	c.Flags().BoolVar(&standby, "standby", false, "include what a switch, a reversal and the mirror in the other direction need")
	return c
}

// grantCommands returns one shell command for each run of ACLs of one resource. variable has the connection flags.
func grantCommands(variable string, acls []admin.ACL) string {
	quote := func(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
	program := os.Args[0]
	if strings.ContainsFunc(program, func(r rune) bool { return !unicode.IsLetter(r) && !strings.ContainsRune("/._-0123456789", r) }) {
		program = quote(program)
	}
	script := "\n# On the " + strings.ToLower(variable)
	for i, a := range acls {
		if last := acls[max(i-1, 0)]; i == 0 || last.Resource != a.Resource || last.Name != a.Name || last.Pattern != a.Pattern {
			script += fmt.Sprintf("\n%s acl create ${%s:?} --allow %s --%s", program, variable, quote(a.Principal),
				strings.ReplaceAll(strings.ToLower(a.Resource), "_", "-"))
			if a.Resource != "CLUSTER" {
				script += " " + quote(a.Name)
			}
			if a.Pattern == "PREFIXED" {
				script += " --prefixed"
			}
		}
		script += " --operation " + strings.ToLower(a.Operation)
	}
	return script + "\n"
}
