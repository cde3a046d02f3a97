package main

import (
	"crypto/tls"
	"crypto/x509"
	"os"

	"github.com/spf13/pflag"

	"github.com/streambus/streambus/internal/textfile"
	"github.com/streambus/streambus/loadscript/internal/schema"
)

// registryFlags configure the schema registry.
type registryFlags struct {
	url, user, passwordFile string
	ca, cert, key           string
}

func (f *registryFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.url, "schema-registry", "",
		"`URL` of a schema registry; keys and values that have a schema are prefixed with its ID")
	flags.StringVar(&f.user, "schema-registry-user", "", "user `name` or API key for the schema registry")
	flags.StringVar(&f.passwordFile, "schema-registry-password-file", "",
		"`file` whose first line is the schema registry's password or API secret")
	flags.StringVar(&f.ca, "schema-registry-ca", "",
		"PEM `file` of CA certificates to trust for the schema registry (default: the system's and --tls-ca)")
	flags.StringVar(&f.cert, "schema-registry-cert", "", "PEM `file` with the client certificate for the schema registry")
	flags.StringVar(&f.key, "schema-registry-key", "", "PEM `file` with the private key of --schema-registry-cert")
}

// registry loads the files that the flags name, and returns nil without --schema-registry. brokerCA is --tls-ca.
func (f *registryFlags) registry(brokerCA string) (r *schema.Registry, err error) {
	if f.url == "" {
		if *f != (registryFlags{}) {
			return nil, usagef("the --schema-registry-… flags require --schema-registry URL")
		}
		return nil, nil
	}
	opts := schema.Options{URL: f.url, User: f.user}
	if f.passwordFile != "" {
		if opts.Password, err = textfile.FirstLine(f.passwordFile); err != nil {
			return nil, usagef("--schema-registry-password-file: %v", err)
		}
		if opts.Password == "" {
			return nil, usagef("--schema-registry-password-file %s: the first line is empty; it must be the password", f.passwordFile)
		}
	}
	if opts.TLS, err = f.tlsConfig(brokerCA); err != nil {
		return nil, err
	}
	if r, err = schema.NewRegistry(opts); err != nil {
		return nil, usagef("--schema-registry: %v", err)
	}
	if !r.Secure() && (f.ca != "" || f.cert != "") {
		return nil, usagef("--schema-registry-ca and --schema-registry-cert require an https:// URL")
	}
	return r, nil
}

func (f *registryFlags) tlsConfig(brokerCA string) (*tls.Config, error) {
	c, flag, ca := &tls.Config{}, "--schema-registry-ca", f.ca
	if ca == "" && brokerCA != "" {
		flag, ca = "--tls-ca", brokerCA
		c.RootCAs, _ = x509.SystemCertPool() // nil if the system has none
	}
	if ca != "" {
		pem, err := os.ReadFile(ca)
		if err != nil {
			return nil, usagef("%s: %v", flag, err)
		}
		if c.RootCAs == nil {
			c.RootCAs = x509.NewCertPool()
		}
		if !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, usagef("%s %s: no PEM certificate found", flag, ca)
		}
	}
	if (f.cert == "") != (f.key == "") {
		return nil, usagef("--schema-registry-cert and --schema-registry-key must be used together")
	}
	if f.cert != "" {
		pair, err := tls.LoadX509KeyPair(f.cert, f.key)
		if err != nil {
			return nil, usagef("--schema-registry-cert %s, --schema-registry-key %s: %v", f.cert, f.key, err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}
