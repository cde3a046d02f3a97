package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/internal/textfile"
)

func userCommand() *cobra.Command {
	r := &remote{}
	c := parent("user", "List, create and delete users, and set their passwords", `List, create and delete users, and set their passwords. A user logs in by SCRAM-SHA-512, SCRAM-SHA-256 or PLAIN, whichever the listener takes.

The first user needs nobody's password: on the broker's own machine, --data-dir goes through the broker's data directory.
`+connection, userList(r), userCreate(r), userPassword(r), userDelete(r))
	c.Example = `  streambus user create alice --data-dir ./data
  streambus user list`
	r.flags(c)
	return c
}

func userList(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "list [NAME...]", Short: "List users, and by which mechanisms they can log in",
		RunE: listing(r, func(ctx context.Context, a *admin.Client, names []string) ([]admin.User, error) {
			return a.Users(ctx, names...)
		}),
	}
}

// passwords are the flags that say where a new password comes from.
type passwords struct{ file string }

func (p *passwords) flags(c *cobra.Command) {
	c.Flags().StringVar(&p.file, "password-file", "", "`FILE` whose first line is the user's password; - is stdin")
}

const whichPassword = `

A terminal is asked for the password, and --password-file reads it from a file. Otherwise, and if the answer is empty, one is made and printed.`

// read gives the password for a user; made: it was made here, and somebody has to hear it.
func (p *passwords) read(c *cobra.Command, user string) (password string, made bool, err error) {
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
		if password, err = askPassword(c, "new password of "+user+" (empty: one is made): "); err == nil && password != "" {
			var again string
			if again, err = askPassword(c, "the same again: "); err == nil && again != password {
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

func (p *passwords) set(r *remote, isNew bool) func(*cobra.Command, []string) error {
	return r.on(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
		password, made, err := p.read(c, args[0])
		if err != nil {
			return err
		}
		user, err := a.SetPassword(ctx, args[0], password, isNew)
		if err != nil {
			return err
		}
		if !made {
			return rows(c, r.format, []admin.User{user})
		}
		return rows(c, r.format, []madeUser{{user.User, user.Mechanisms, password}})
	})
}

// madeUser is a user whose password was made here, and is shown this once.
type madeUser struct {
	User       string   `json:"user"`
	Mechanisms []string `json:"mechanisms"`
	Password   string   `json:"password"`
}

func userCreate(r *remote) *cobra.Command {
	var p passwords
	c := &cobra.Command{
		Use: "create NAME", Short: "Create a user who can log in", Args: cobra.ExactArgs(1),
		Long: "Create a user who can log in." + whichPassword,
		Example: `  streambus user create alice
  streambus user create alice --password-file /run/secrets/alice
  docker exec broker streambus user create alice`,
		RunE: p.set(r, true),
	}
	p.flags(c)
	return c
}

func userPassword(r *remote) *cobra.Command {
	var p passwords
	c := &cobra.Command{
		Use: "password NAME", Short: "Give a user another password", Args: cobra.ExactArgs(1),
		Long:    "Give a user another password. Connections on which the user has logged in stay open, so that clients can be changed one by one." + whichPassword,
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
		RunE: r.on(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
			if _, err := a.Users(ctx, args[0]); err != nil {
				return err
			}
			if err := r.confirm(c, "delete the user %s and close all connections of that name", args[0]); err != nil {
				return err
			}
			if err := a.DeleteUser(ctx, args[0]); err != nil {
				return err
			}
			if rules, err := a.ACLs(ctx, admin.ACL{Principal: "User:" + args[0]}); err == nil && len(rules) > 0 {
				fmt.Fprintf(c.ErrOrStderr(), "%d access rules name the user still, and would hold for a new one of that name: streambus acl delete --allow User:%[2]s --deny User:%[2]s\n", len(rules), args[0])
			}
			return rows(c, r.format, []admin.Done{{Kind: "user", Name: args[0], Done: "deleted"}})
		}),
	}
	r.askYes(c)
	return c
}
