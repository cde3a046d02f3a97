package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/wire/client"
	"golang.org/x/term"
)

// variablePrefix begins all environment variables of this program: broker settings and connection flags.
const variablePrefix = "STREAMBUS_"

// dataDirVariable sets log.dirs. Commands in a broker's container use it to find the admin socket.
const dataDirVariable = variablePrefix + "LOG_DIRS"

// variableOf returns the environment variable with a flag's default, or "" if it has none.
func variableOf(flag string) string {
	if flag != "tls" && !strings.HasPrefix(flag, "tls-") && !strings.HasPrefix(flag, "sasl-") {
		return ""
	}
	return variablePrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// isClientVariable reports whether a variable configures the admin commands rather than a broker.
func isClientVariable(variable string) bool {
	found := variable == serversVariable || variable == registryVariable
	var r remote
	c := &cobra.Command{}
	r.flags(c)
	c.PersistentFlags().VisitAll(func(f *pflag.Flag) { found = found || variable == variableOf(f.Name) })
	return found
}

// resolveConnection completes the connection options from the flags, then the environment, then the defaults.
func (r *remote) resolveConnection(c *cobra.Command) (err error) {
	f := c.Flags()
	given := func(names ...string) (yes bool) {
		for _, n := range names {
			yes = yes || f.Changed(n)
		}
		return yes
	}
	servers := os.Getenv(serversVariable)
	switch dir := localDataDir(); {
	case given("data-dir") && r.config != "":
		return fmt.Errorf("%w: --data-dir connects to the local broker without authentication, and cannot be combined with --command-config", errUsage)
	case r.config != "":
		return r.resolveFromFile(c, servers)
	case given("data-dir") && given("bootstrap-server", "sasl-user", "sasl-token-file"):
		return fmt.Errorf("%w: --data-dir connects to the local broker without authentication, and cannot be combined with --bootstrap-server or SASL flags", errUsage)
	case given("data-dir"):
		return r.useAdminSocket(r.dataDir)
	case servers != "" && !given("bootstrap-server"):
		r.o.Brokers = strings.Split(servers, ",")
	case dir != "" && !given("bootstrap-server", "sasl-user", "sasl-token-file") && hasSocket(dir):
		return r.useAdminSocket(dir)
	}
	var other []string // variables to ignore, because a flag selects another mechanism
	switch {
	case given("sasl-token-file"):
		other = []string{"sasl-mechanism", "sasl-user", "sasl-password-file"}
	case given("sasl-user"):
		other = []string{"sasl-token-file"}
	}
	f.VisitAll(func(flag *pflag.Flag) {
		if value, ok := os.LookupEnv(variableOf(flag.Name)); ok && !flag.Changed && !slices.Contains(other, flag.Name) && err == nil {
			if err = f.Set(flag.Name, value); err != nil {
				err = fmt.Errorf("%w: environment %s: %w", errUsage, variableOf(flag.Name), err)
			}
		}
	})
	if err != nil {
		return err
	}
	return completeOptions(c, &r.o, "", "")
}

// resolveFromFile completes the connection options from the flags, then --command-config, then servers.
func (r *remote) resolveFromFile(c *cobra.Command, servers string) error {
	if !c.Flags().Changed("bootstrap-server") {
		r.o.Brokers = nil
	}
	err := completeOptions(c, &r.o, r.config, "")
	if len(r.o.Brokers) == 0 && servers != "" {
		r.o.Brokers = strings.Split(servers, ",")
	}
	return err
}

// completeOptions asks for a missing password, and reads the properties file config unless that is empty. where ends the
// prompt.
func completeOptions(c *cobra.Command, o *admin.Options, config, where string) (err error) {
	client.WarnUnused(messages(c), o.SASL, o.TokenFile)
	if o.User != "" && o.PasswordFile == "" && isTerminal(os.Stdin) {
		o.Password, err = askPassword(c, "password for "+o.User+where+": ")
	}
	if err != nil || config == "" {
		return err
	}
	unused, err := o.ReadProperties(config)
	if unused != "" {
		fmt.Fprintln(messages(c), "note:", unused)
	}
	return err
}

func hasSocket(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, broker.SocketName))
	return err == nil
}

// useAdminSocket makes the command connect through the admin socket in a data directory.
func (r *remote) useAdminSocket(dir string) error {
	if _, err := os.Stat(dir); err != nil {
		return fmt.Errorf("%w: --data-dir: %w", errUsage, err)
	}
	r.o.Via = filepath.Join(dir, broker.SocketName)
	r.o.Dial = func(ctx context.Context) (net.Conn, error) {
		path, release, err := broker.SocketPath(dir)
		if err != nil {
			return nil, err
		}
		defer release()
		var d net.Dialer
		return d.DialContext(ctx, "unix", path)
	}
	return nil
}

// askPassword prompts on the terminal without echo.
func askPassword(c *cobra.Command, prompt string) (string, error) {
	fmt.Fprint(c.ErrOrStderr(), prompt)
	b, err := term.ReadPassword(int(os.Stdin.Fd()))
	fmt.Fprintln(c.ErrOrStderr())
	if err != nil {
		return "", fmt.Errorf("read the password: %w", err)
	}
	return string(b), nil
}
