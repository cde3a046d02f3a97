package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/internal/columns"
)

func tlsCommand() *cobra.Command {
	c := parent("tls", "Create, renew and inspect TLS certificates", `Create certificates for a broker and its clients, and inspect those of a file or a running server. The broker also accepts
certificates from any other CA, in PEM or PKCS#12.`, tlsInitCommand(), tlsClientCommand(), tlsRenewCommand(), tlsShowCommand())
	c.Example = `  streambus tls init ./certs --host kafka.example.com --host 10.0.0.5
  streambus tls client alice --dir ./certs
  streambus tls show kafka.example.com:9093`
	return c
}

func tlsInitCommand() *cobra.Command {
	var hosts []string
	var certificates bool
	c := &cobra.Command{
		Use: "init DIR", Short: "Create a CA, a broker certificate and a secure configuration", Args: cobra.ExactArgs(1),
		Long: `Create a private certificate authority (CA), a broker certificate, and a configuration that requires TLS and SASL
authentication. With --client-certs, clients authenticate with certificates from that CA instead (mTLS), and an admin
certificate is created too. No file is overwritten.

Clients verify the host name that they connect to, so list every name with --host; localhost is always included. Clients
need ca.pem to trust the broker. Keep ca.key secret: its holder can impersonate any broker or client.`,
		Example: "  streambus tls init ./certs --host kafka.example.com --host 10.0.0.5",
		RunE: func(c *cobra.Command, args []string) error {
			if err := checkHosts(hosts); err != nil {
				return err
			}
			if err := tlsInit(c, args[0], hosts, certificates); err != nil {
				return failure{err}
			}
			return nil
		},
	}
	c.Flags().StringArrayVar(&hosts, "host", nil, "host `NAME` or IP address of the broker; repeatable, and the first is advertised")
	c.Flags().BoolVar(&certificates, "client-certs", false, "authenticate clients with certificates (mTLS) instead of passwords")
	return c
}

func tlsInit(c *cobra.Command, dir string, hosts []string, certificates bool) error {
	const name = "streambus.yaml"
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	config := filepath.Join(dir, name)
	if _, err := os.Lstat(config); err == nil {
		return fmt.Errorf("%s already exists and will not be overwritten: choose another directory, or move the file", config)
	}
	files, err := certs.Init(dir, hosts, time.Now())
	if err != nil {
		return err
	}
	about := map[string]string{
		certs.CAFile:     "CA certificate; clients need it to trust the broker",
		certs.CAKeyFile:  "CA private key; it can impersonate any client, so store it offline",
		certs.ServerFile: "broker certificate, valid for 825 days", certs.ServerKeyFile: "its private key",
		name: "broker configuration that uses these files",
	}
	at := "localhost"
	if len(hosts) > 0 {
		at = hosts[0]
	}
	next := "create a user:     streambus user create alice --data-dir ./data"
	if certificates {
		admin, err := certs.Client(dir, broker.AdminCertificate, time.Now())
		if err != nil {
			return err
		}
		files = append(files, admin...)
		about[admin[0]], about[admin[1]] = "client certificate of a superuser", "its private key"
		next = fmt.Sprintf("connect to it:     streambus cluster info --brokers %s --tls-ca %s --tls-cert %s --tls-key %s",
			net.JoinHostPort(at, "9093"), filepath.Join(dir, certs.CAFile), filepath.Join(dir, admin[0]), filepath.Join(dir, admin[1]))
	}
	if err := os.WriteFile(config, []byte(broker.SecureConfig(dir, hosts, certificates)), 0o644); err != nil {
		return err
	}
	for _, f := range append(files, name) {
		fmt.Fprint(c.OutOrStdout(), columns.Wrap(fmt.Sprintf("%-14s ", f), about[f], columns.Of(c.OutOrStdout())))
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "\nstart the broker:  streambus broker --data-dir ./data --config %s\n%s\n", config, next)
	return err
}

func tlsClientCommand() *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use: "client NAME", Short: "Create a client certificate for mTLS", Args: cobra.ExactArgs(1),
		Long: `Create a client certificate for mTLS, signed by the CA from "streambus tls init". NAME.pem holds the key and the
certificate chain in one file, as Java clients expect; NAME.key holds only the key. No file is overwritten.`,
		Example: "  streambus tls client alice --dir ./certs",
		RunE: func(c *cobra.Command, args []string) error {
			files, err := certs.Client(dir, args[0], time.Now())
			if errors.Is(err, fs.ErrNotExist) && !c.Flags().Changed("dir") {
				err = fmt.Errorf("%w: specify the directory with --dir", err)
			}
			if err != nil {
				return failure{err}
			}
			for _, f := range files {
				fmt.Fprintln(c.OutOrStdout(), filepath.Join(dir, f))
			}
			return nil
		},
	}
	c.Flags().StringVar(&dir, "dir", ".", "`DIR` that holds ca.pem and ca.key, and receives the new files")
	return c
}

// checkHosts requires each host to be a name or an IP address without a port.
func checkHosts(hosts []string) error {
	for _, h := range hosts {
		if h == "" || strings.ContainsAny(h, "/: \t") && net.ParseIP(h) == nil {
			return fmt.Errorf("%w: --host %q must be a name or an address, without a port", errUsage, h)
		}
	}
	return nil
}

func tlsRenewCommand() *cobra.Command {
	var hosts []string
	c := &cobra.Command{
		Use: "renew DIR", Short: "Renew the broker certificate from \"tls init\"", Args: cobra.ExactArgs(1),
		Long: `Replace the broker certificate from "streambus tls init" with a new one for the same key and hosts, plus those of --host.
The same CA signs it, so ca.key must be in DIR. It is valid for 825 days, or until the CA expires if that is sooner. A
running broker reloads the certificate within seconds.`,
		Example: "  streambus tls renew ./certs\n  streambus tls renew ./certs --host kafka.example.com",
		RunE: func(c *cobra.Command, args []string) error {
			if err := checkHosts(hosts); err != nil {
				return err
			}
			until, limitedByCA, err := certs.Renew(args[0], hosts, time.Now())
			if err != nil {
				return failure{err}
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "%s is valid until %s\n", filepath.Join(args[0], certs.ServerFile),
				until.UTC().Format(time.DateOnly))
			if limitedByCA {
				fmt.Fprintln(messages(c), "warning: the CA expires on that day, so no renewal can last longer; create a new CA "+
					"with `streambus tls init`, and give it to the clients before you switch the brokers to it")
			}
			return err
		},
	}
	c.Flags().StringArrayVar(&hosts, "host", nil, "additional host `NAME` or IP address; repeatable")
	return c
}

// certificateRow is one row of `tls show`.
type certificateRow struct {
	Subject   string   `json:"subject"`
	Until     string   `json:"until"`
	Hosts     []string `json:"hosts"`
	SignedBy  string   `json:"signed_by"`
	Principal string   `json:"principal"`
	Rule      string   `json:"rule"`
}

func tlsShowCommand() *cobra.Command {
	var f format
	var mapping, passwordFile string
	c := &cobra.Command{
		Use: "show FILE|HOST:PORT", Short: "Show the subject, expiry, hosts, issuer and principal of certificates", Args: cobra.ExactArgs(1),
		Long: `Show the certificates in a file, or those that a server presents: subject, expiry, hosts, issuer, and the principal of a
client with that certificate. Use --mapping-rules to try a value of ssl.principal.mapping.rules.`,
		Example: "  streambus tls show ./certs/server.pem\n  streambus tls show kafka.example.com:9093\n  streambus tls show alice.pem --mapping-rules 'RULE:CN=([^,]*).*/$1/L,DEFAULT'",
		RunE: func(c *cobra.Command, args []string) error {
			rules, err := certs.ParseRules(mapping)
			if err != nil {
				return fmt.Errorf("%w: --mapping-rules %w", errUsage, err)
			}
			all, err := certificatesOf(c.Context(), args[0], passwordFile)
			if err != nil {
				return failure{err}
			}
			for _, x := range all {
				if _, _, err := rules.Map(x); err != nil && !x.IsCA {
					fmt.Fprintln(messages(c), "note:", err)
				}
			}
			return printRows(c, f, certificateRows(all, rules))
		},
	}
	c.Flags().Var(&f, "format", "output format: text or json")
	c.Flags().StringVar(&mapping, "mapping-rules", "DEFAULT",
		"`RULES` that map a certificate to a principal, as in ssl.principal.mapping.rules")
	c.Flags().StringVar(&passwordFile, "password-file", "", "`FILE` whose first line is the password of a PKCS#12 file or key")
	return c
}

func certificateRows(all []*x509.Certificate, rules certs.Rules) []certificateRow {
	out := make([]certificateRow, len(all))
	for i, x := range all {
		s := certificateRow{Hosts: []string{}, Until: x.NotAfter.UTC().Format(time.RFC3339)}
		var err, other error
		s.Subject, err = certs.Name(x.RawSubject)
		s.SignedBy, other = certs.Name(x.RawIssuer)
		if errors.Join(err, other) != nil {
			s.Subject, s.SignedBy = x.Subject.String(), x.Issuer.String()
		}
		for _, h := range certs.Hosts(x) {
			if len(x.DNSNames)+len(x.IPAddresses) > 0 {
				s.Hosts = append(s.Hosts, h)
			}
		}
		if user, rule, err := rules.Map(x); err == nil && !x.IsCA {
			s.Principal, s.Rule = "User:"+user, rule
		}
		out[i] = s
	}
	return out
}

// certificatesOf reads the certificates from a file or, if there is no such file, from the server at that address.
func certificatesOf(ctx context.Context, what, passwordFile string) ([]*x509.Certificate, error) {
	_, missing := os.Stat(what)
	if _, _, err := net.SplitHostPort(what); missing == nil || err != nil {
		return certs.Read(what, passwordFile)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	// Skip verification: the command displays the chain whatever its issuer, and sends no data.
	d := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}
	c, err := d.DialContext(ctx, "tcp", what)
	if header := (tls.RecordHeaderError{}); errors.As(err, &header) || errors.Is(err, io.EOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, context.DeadlineExceeded) {
		return nil, fmt.Errorf("%s does not speak TLS: %w", what, err)
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		return nil, fmt.Errorf("connection to %s refused: is the broker running, and is the port right?", what)
	}
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.(*tls.Conn).ConnectionState().PeerCertificates, nil
}
