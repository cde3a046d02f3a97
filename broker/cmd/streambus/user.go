package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/change"
	"github.com/streambus/streambus/internal/textfile"
)

func userCommand() *cobra.Command {
	r := &remote{}
	c := parent("user", "List, create and delete users, and set their passwords", `List, create and delete users, and set their passwords. A user authenticates with SCRAM-SHA-512, SCRAM-SHA-256 or PLAIN,
whichever the listener enables.

To create the first user, run the command on the broker's host with --data-dir, which needs no credentials.
`+connectionHelp, userList(r), userCreate(r), userPassword(r), userDelete(r))
	c.Example = `  streambus user create alice --data-dir ./data
  streambus user list`
	r.flags(c)
	return c
}

func userList(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "list [NAME...]", Short: "List users and their SCRAM mechanisms",
		RunE: listing(r, func(ctx context.Context, a *admin.Client, names []string) ([]admin.User, error) {
			return a.Users(ctx, names...)
		}),
	}
}

// passwordFlags select the source of a new password.
type passwordFlags struct{ file string }

func (p *passwordFlags) flags(c *cobra.Command) {
	c.Flags().StringVar(&p.file, "password-file", "", "`FILE` whose first line is the user's password; - is stdin")
}

const passwordHelp = `

The password comes from --password-file or a terminal prompt. Without either, or if you enter nothing, the command generates
a password and prints it.`

// read returns the user's new password. If generated is true, the caller must print it.
func (p *passwordFlags) read(c *cobra.Command, user string) (password string, generated bool, err error) {
	switch {
	case p.file == "-":
		if password, err = textfile.ReadLine(c.InOrStdin()); err != nil {
			return "", false, fmt.Errorf("%w: --password-file -: %w", errUsage, err)
		}
	case p.file != "":
		if password, err = textfile.FirstLine(p.file); err != nil {
			return "", false, fmt.Errorf("%w: --password-file: %w", errUsage, err)
		}
	case isTerminal(os.Stdin):
		if password, err = askPassword(c, "new password for "+user+" (empty to generate one): "); err == nil && password != "" {
			var again string
			if again, err = askPassword(c, "repeat the password: "); err == nil && again != password {
				return "", false, fmt.Errorf("%w: the two passwords differ", errNotConfirmed)
			}
		}
		fallthrough
	default:
		if password == "" && err == nil {
			return rand.Text(), true, nil
		}
	}
	if err == nil && password == "" {
		err = fmt.Errorf("%w: --password-file %s: the first line is empty; it must be the password", errUsage, p.file)
	}
	return password, false, err
}

func (p *passwordFlags) set(r *remote, isNew bool) func(*cobra.Command, []string) error {
	return r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
		password, generated, err := p.read(c, args[0])
		if err != nil {
			return err
		}
		report, err := change.SetPassword(ctx, a, args[0], password, isNew)
		if err != nil || !generated {
			return r.printReport(c, report, err)
		}
		user := report.Rows.([]admin.User)[0]
		return printRows(c, r.format, []userWithPassword{{user.User, user.Mechanisms, password}})
	})
}

// userWithPassword is a user with a generated password, which is shown only once.
type userWithPassword struct {
	User       string   `json:"user"`
	Mechanisms []string `json:"mechanisms"`
	Password   string   `json:"password"`
}

func userCreate(r *remote) *cobra.Command {
	var p passwordFlags
	c := &cobra.Command{
		Use: "create NAME", Short: "Create a user with a password", Args: cobra.ExactArgs(1),
		Long: "Create a user with a password." + passwordHelp,
		Example: `  streambus user create alice
  streambus user create alice --password-file /run/secrets/alice
  docker exec broker streambus user create alice`,
		RunE: p.set(r, true),
	}
	p.flags(c)
	return c
}

func userPassword(r *remote) *cobra.Command {
	var p passwordFlags
	c := &cobra.Command{
		Use: "password NAME", Short: "Change a user's password", Args: cobra.ExactArgs(1),
		Long:    "Change a user's password. Authenticated connections stay open, so clients can be updated one at a time." + passwordHelp,
		Example: "  streambus user password alice",
		RunE:    p.set(r, false),
	}
	p.flags(c)
	return c
}

func userDelete(r *remote) *cobra.Command {
	c := &cobra.Command{
		Use: "delete NAME", Short: "Delete a user, and close the user's connections", Args: cobra.ExactArgs(1),
		Example: "  streambus user delete alice --yes",
		RunE: r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
			return r.carryOut(ctx, c, a, change.DeleteUser(args[0]))
		}),
	}
	r.yesFlag(c)
	return c
}
