package main

import (
	"cmp"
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
	c := parent("client", "Generate client configurations", `Generate client configurations.
`+connectionHelp, clientConfig(r))
	r.flags(c)
	c.Example = "  streambus client config --for java --user alice"
	return c
}

// clientParams are the inputs of a client configuration template.
type clientParams struct {
	admin.Listener
	Servers []string // the listener's address on each broker
	User    string
	CA      string // CA certificate file; empty means the system's trust store
}

// SASL reports whether the listener requires SASL authentication.
func (a clientParams) SASL() bool { return strings.HasPrefix(a.Protocol, "SASL_") }

// TLS reports whether the listener uses TLS.
func (a clientParams) TLS() bool { return strings.HasSuffix(a.Protocol, "SSL") }

// Mechanism returns the strongest of the listener's SASL mechanisms that all clients support.
func (a clientParams) Mechanism() string {
	for _, m := range []string{"SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN", "OAUTHBEARER"} {
		if slices.Contains(a.Mechanisms, m) {
			return m
		}
	}
	return "SCRAM-SHA-512"
}

func clientConfig(r *remote) *cobra.Command {
	var a clientParams
	var kind string
	c := &cobra.Command{
		Use: "config --for KIND", Short: "Print a client configuration for this cluster", Args: cobra.NoArgs,
		Long: `Print a configuration for one of these clients: ` + strings.Join(kindsOfClient(), ", ") + `.

The addresses, security protocol and SASL mechanism come from the brokers' first SASL listener, or from --listener. Replace
PASSWORD with the user's password. For OAUTHBEARER, replace TOKEN_URL with the identity provider's token endpoint, PASSWORD
with the client secret, and TOKEN_FILE with a file that holds a current token.

The configuration also shortens the client's timeouts. With the defaults, a client waits from 15 s to several minutes for a
broker behind a silent network partition. Raise the timeouts for a slow link or very large batches.`,
		Example: `  streambus client config --for java --user alice > client.properties
  streambus client config --for librdkafka --user alice --trust ca.pem   # also for kcat -F and librdkafka's bindings
  streambus client config --for kafkajs --listener OUTSIDE --user alice`,
		RunE: r.withClient(func(ctx context.Context, c *cobra.Command, client *admin.Client, _ []string) error {
			t := configs.Lookup(kind)
			if t == nil {
				return fmt.Errorf("%w: --for must be one of %s", errUsage, strings.Join(kindsOfClient(), ", "))
			}
			all, err := client.Listeners(ctx)
			if err != nil {
				return err
			}
			if a.Listener, err = chooseListener(all, a.Name); err != nil {
				return err
			}
			if a.SASL() && a.User == "" {
				return fmt.Errorf("%w: listener %s (%s) requires authentication: specify --user", errUsage, a.Name, a.Address)
			}

			servers, missing, err := client.BootstrapServers(ctx, a.Name)
			if len(servers) == 0 {
				return cmp.Or(err, errors.New("the cluster's brokers changed: run the command again"))
			}
			a.Servers = servers
			for _, id := range missing {
				fmt.Fprintf(messages(c), "note: broker %d is fenced or did not answer: add its address to the bootstrap servers\n", id)
			}
			if a.TLS() && a.CA == "" {
				fmt.Fprintln(messages(c),
					"note: the client will use the system's trust store; for a private CA, as from `streambus tls init`, pass --trust ca.pem")
			}
			return t.Execute(c.OutOrStdout(), a)
		}),
	}
	f := c.Flags()
	f.StringVar(&kind, "for", "", "`KIND` of client: "+strings.Join(kindsOfClient(), ", "))
	f.StringVar(&a.User, "user", "", "user `NAME` that the client authenticates as")
	f.StringVar(&a.Name, "listener", "", "`NAME` of the listener that the client connects to")
	f.StringVar(&a.CA, "trust", "", "`FILE` with the CA certificates for the client to trust (default: the system's)")
	return c
}

// chooseListener returns the named listener. Without a name it returns the first SASL listener, or else the first.
func chooseListener(all []admin.Listener, name string) (admin.Listener, error) {
	var names []string
	for _, l := range all {
		if strings.EqualFold(l.Name, name) || name == "" && l.Mechanisms != nil {
			return l, nil
		}
		names = append(names, l.Name)
	}
	switch {
	case len(all) == 0:
		return admin.Listener{}, errors.New("the broker has no listener with an advertised address: set advertised.listeners")
	case name != "":
		return admin.Listener{}, fmt.Errorf("%w: unknown listener %s; the broker has %s", errUsage, name, strings.Join(names, ", "))
	}
	return all[0], nil
}

func kindsOfClient() []string { return slices.Sorted(maps.Keys(configTexts)) }

// configs are the parsed configTexts. The template functions quote values for each client's language.
var configs = func() *template.Template {
	root := template.New("").Funcs(template.FuncMap{"jaas": quoteJAAS, "property": escapeProperty, "line": oneLine,
		"js": quoteJS, "py": quoteJS, "lower": strings.ToLower, "join": strings.Join, "list": quoteList})
	for name, text := range configTexts {
		template.Must(root.New(name).Parse(strings.TrimPrefix(text, "\n")))
	}
	return root
}()
