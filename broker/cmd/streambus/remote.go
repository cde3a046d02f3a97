package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/streambus/streambus/broker/admin"
	"golang.org/x/term"
)

// remote holds the flags of every command that connects to a cluster.
type remote struct {
	o        admin.Options
	dataDir  string
	config   string // --command-config
	registry string // --schema-registry
	format   format
	yes      bool
}

const connectionHelp = `
The command connects to --bootstrap-server (or its alias --brokers), else to $` + serversVariable + `, else to
127.0.0.1:9092. Most commands use only the Kafka protocol, and also work with other Kafka-compatible clusters. The target of
mirror must be StreamBus. Results go to stdout, and everything else to stderr. For scripts, use --format json. Tables also
suit awk: unless stdout is a terminal, a space in any column but the last is printed as \x20. A narrow terminal
gets fewer columns; a pipe gets all of them, with sizes in bytes.

On a broker's host, --data-dir connects through the admin socket in the data directory, as a superuser and without
authentication. Each --tls and --sasl flag takes its default from the environment: STREAMBUS_SASL_USER for --sasl-user.
--command-config reads the brokers, TLS and SASL from a client.properties file, and replaces those variables.`

// serversVariable is the environment variable with the default of --bootstrap-server.
const serversVariable = "STREAMBUS_BOOTSTRAP_SERVERS"

// defaultTimeout is the default of --timeout. Tests raise it.
var defaultTimeout = 10 * time.Second

func (r *remote) flags(c *cobra.Command) {
	f := c.PersistentFlags()
	f.StringSliceVar(&r.o.Brokers, "bootstrap-server", []string{admin.DefaultBroker},
		"`HOST:PORT` of bootstrap brokers; alias --brokers, environment "+serversVariable)
	f.Var(&r.format, "format", "output format: text or json")
	f.StringVar(&r.dataDir, "data-dir", "", "connect through the admin socket in a local broker's data directory `DIR`")
	f.DurationVar(&r.o.Timeout, "timeout", defaultTimeout, "how long to wait for the cluster")
	f.StringVar(&r.config, "command-config", "",
		"client properties `FILE`, as for Kafka's tools or librdkafka: brokers, TLS and SASL; flags override it")
	f.BoolVar(&r.o.TLS, "tls", false, "connect with TLS")
	f.StringVar(&r.o.CAFile, "tls-ca", "", "PEM `FILE` with the CA certificates to trust (implies --tls; default: the system's)")
	f.StringVar(&r.o.CertFile, "tls-cert", "", "PEM `FILE` with the client certificate for mTLS (implies --tls)")
	f.StringVar(&r.o.KeyFile, "tls-key", "", "PEM `FILE` with the client certificate's private key")
	f.StringVar(&r.o.ServerName, "tls-server-name", "", "host `NAME` to verify in the broker's certificate, if it differs from the address")
	f.BoolVar(&r.o.AllowCommonName, "tls-allow-cn", false,
		"accept a certificate that names the broker only in its common name, as Java clients do")
	f.StringVar(&r.o.SASL, "sasl-mechanism", "", "SASL `MECHANISM`: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 (the default) or OAUTHBEARER")
	f.StringVar(&r.o.User, "sasl-user", "", "user `NAME` to authenticate as")
	f.StringVar(&r.o.PasswordFile, "sasl-password-file", "", "`FILE` whose first line is the password (default: prompt on the terminal)")
	f.StringVar(&r.o.TokenFile, "sasl-token-file", "", "`FILE` with an OAUTHBEARER token; reread at each authentication")
}

// normalizeFlagName makes --brokers an alias of --bootstrap-server.
func normalizeFlagName(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	if name == "brokers" {
		name = "bootstrap-server"
	}
	return pflag.NormalizedName(name)
}

// yesFlag adds the flag --yes.
func (r *remote) yesFlag(c *cobra.Command) {
	c.Flags().BoolVarP(&r.yes, "yes", "y", false, "skip the confirmation prompt")
}

// errNotConfirmed aborts a destructive command that the user did not confirm.
var errNotConfirmed = errors.New("aborted")

// confirm prompts before a destructive action. Without a terminal it requires --yes.
func (r *remote) confirm(c *cobra.Command, format string, args ...any) error {
	return confirm(c, r.yes, fmt.Sprintf(format, args...))
}

func confirm(c *cobra.Command, yes bool, what string) error {
	if yes {
		return nil
	}
	in, ok := c.InOrStdin().(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return fmt.Errorf("%w: this would %s, and cannot be undone; pass --yes to confirm (stdin is not a terminal)", errNotConfirmed, what)
	}
	fmt.Fprintf(messages(c), "This will %s, and cannot be undone. Continue? [y/N] ", what)
	answer, _ := bufio.NewReader(in).ReadString('\n') // EOF counts as no
	if a := strings.ToLower(strings.TrimSpace(answer)); a != "y" && a != "yes" {
		return errNotConfirmed
	}
	return nil
}

// withClient returns a command body that connects to the cluster and calls f. SIGINT and SIGTERM cancel f's context.
func (r *remote) withClient(f func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		if err := r.resolveConnection(c); err != nil {
			return err
		}
		a, err := admin.Connect(r.o)
		if err != nil {
			return err
		}
		defer a.Close()
		err = f(ctx, c, a, args)
		if err == nil || errors.Is(err, errUsage) || errors.Is(err, admin.ErrOptions) {
			return err
		}
		if errors.Is(err, syscall.EPIPE) {
			return nil // the reader closed the pipe
		}
		return failure{err}
	}
}

// errUsage is wrapped by all errors about invalid flags and arguments.
var errUsage = errors.New("invalid usage")

// listing returns a command body that prints the rows from f, including partial results that come with an error.
func listing[T any](r *remote, f func(ctx context.Context, a *admin.Client, args []string) ([]T, error)) func(*cobra.Command, []string) error {
	return r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
		all, err := f(ctx, a, args)
		return printResult(c, r, all, err)
	})
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// parent returns a command that groups subcommands.
func parent(use, short, long string, all ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{
		Use: use, Short: short, Long: long, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(all...)
	return c
}
