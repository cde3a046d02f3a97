package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/template"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
)

func clientCommand() *cobra.Command {
	r := &remote{}
	c := parent("client", "Print what clients need to connect", `Print what clients need to connect.
`+connection, clientConfig(r))
	r.flags(c)
	c.Example = "  streambus client config --for java --user alice"
	return c
}

// access is what a client has to be told.
type access struct {
	admin.Listener
	User string
	CA   string // the file with the certificates to trust; "": the system's will do
}

// SASL says that the client logs in.
func (a access) SASL() bool { return strings.HasPrefix(a.Protocol, "SASL_") }

// TLS says that connections are encrypted.
func (a access) TLS() bool { return strings.HasSuffix(a.Protocol, "SSL") }

// Mechanism is the best one that every client has.
func (a access) Mechanism() string {
	for _, m := range []string{"SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN", "OAUTHBEARER"} {
		if slices.Contains(a.Mechanisms, m) {
			return m
		}
	}
	return "SCRAM-SHA-512"
}

func clientConfig(r *remote) *cobra.Command {
	var a access
	var kind string
	c := &cobra.Command{
		Use: "config --for KIND", Short: "Print the configuration of a client", Args: cobra.NoArgs,
		Long: `Print the configuration of a client: ` + strings.Join(kindsOfClient(), ", ") + `.

The broker says at which address, by which protocol and by which mechanism. If it has several listeners, the first one with a login counts, or
--listener names one. Put the user's password in place of PASSWORD: it is not known here. If clients show tokens (OAUTHBEARER), TOKEN_URL is where the identity
provider gives them out, and PASSWORD the client's secret there; TOKEN_FILE is a file with a token that is kept fresh.

The configuration also has shorter timeouts than the client's defaults, with which it waits 15 s to minutes for a broker that
the network has cut off silently. Raise them for a slow link or very large batches.`,
		Example: `  streambus client config --for java --user alice > client.properties
  streambus client config --for librdkafka --user alice --trust ca.pem      also for kcat -F, and what is built on librdkafka
  streambus client config --for kafkajs --listener OUTSIDE --user alice`,
		RunE: r.on(func(ctx context.Context, c *cobra.Command, client *admin.Client, _ []string) error {
			t := configs.Lookup(kind)
			if t == nil {
				return fmt.Errorf("%w: --for must be one of %s", errUsage, strings.Join(kindsOfClient(), ", "))
			}
			all, err := client.Listeners(ctx)
			if err != nil {
				return err
			}
			if a.Listener, err = choose(all, a.Name); err != nil {
				return err
			}
			if a.SASL() && a.User == "" {
				return fmt.Errorf("%w: clients log in at %s (%s): say as whom, with --user", errUsage, a.Name, a.Address)
			}
			if a.TLS() && a.CA == "" {
				fmt.Fprintln(c.ErrOrStderr(), "note: the client trusts whom its system trusts; if that does not vouch for the broker (`streambus tls init` made the certificate), say --trust ca.pem")
			}
			return t.Execute(c.OutOrStdout(), a)
		}),
	}
	f := c.Flags()
	f.StringVar(&kind, "for", "", "`KIND` of client: "+strings.Join(kindsOfClient(), ", "))
	f.StringVar(&a.User, "user", "", "`NAME` that the client logs in as")
	f.StringVar(&a.Name, "listener", "", "`NAME` of the listener that the client comes by")
	f.StringVar(&a.CA, "trust", "", "`FILE` with the certificates that the client is to trust, if the system's do not vouch for the broker")
	return c
}

// choose gives the listener of a name, else the first that has a login, else the first.
func choose(all []admin.Listener, name string) (admin.Listener, error) {
	var names []string
	for _, l := range all {
		if strings.EqualFold(l.Name, name) || name == "" && l.Mechanisms != nil {
			return l, nil
		}
		names = append(names, l.Name)
	}
	switch {
	case len(all) == 0:
		return admin.Listener{}, errors.New("the broker has no listener whose address clients can be told: set advertised.listeners")
	case name != "":
		return admin.Listener{}, fmt.Errorf("%w: there is no listener %s; there are %s", errUsage, name, strings.Join(names, ", "))
	}
	return all[0], nil
}

func kindsOfClient() []string { return slices.Sorted(maps.Keys(configTexts)) }

// configs are the templates of configTexts. Their values are quoted as the client's language wants it.
var configs = func() *template.Template {
	root := template.New("").Funcs(template.FuncMap{"jaas": quoteJAAS, "property": escapeProperty, "line": oneLine, "js": quoteJS, "py": quoteJS, "lower": strings.ToLower})
	for name, text := range configTexts {
		template.Must(root.New(name).Parse(strings.TrimPrefix(text, "\n")))
	}
	return root
}()
