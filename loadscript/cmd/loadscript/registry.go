package main

import (
	"crypto/tls"
	"crypto/x509"

	"github.com/spf13/pflag"

	"github.com/streambus/streambus/loadscript/internal/records/schema"
	"github.com/streambus/streambus/wire/client"
)

// registryFlags configure the schema registry.
type registryFlags struct {
	url, user, passwordFile string
	ca, cert, key           string
	tokenFile               string
}

func (f *registryFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.url, "schema-registry", "",
		"`URL` of a schema registry; keys and values that have a schema are prefixed with its ID")
	flags.StringVar(&f.user, "schema-registry-user", "", "user `name` or API key for the schema registry")
	flags.StringVar(&f.passwordFile, "schema-registry-password-file", "",
		"`file` whose first line is the schema registry's password or API secret")
	flags.StringVar(&f.tokenFile, "schema-registry-token-file", "",
		"`file` with a bearer token for the schema registry (default: the cluster's OAuth token, if it has one)")
	flags.StringVar(&f.ca, "schema-registry-ca", "",
		"PEM `file` of CA certificates to trust for the schema registry (default: the system's and --tls-ca)")
	flags.StringVar(&f.cert, "schema-registry-cert", "", "PEM `file` with the client certificate for the schema registry")
	flags.StringVar(&f.key, "schema-registry-key", "", "PEM `file` with the private key of --schema-registry-cert")
}

// registry loads the files that the flags name, and returns nil without --schema-registry. brokerCA is --tls-ca.
func (f *registryFlags) registry(brokerCA string, cluster client.Security) (r *schema.Registry, err error) {
	if f.url == "" {
		if *f != (registryFlags{}) {
			return nil, usagef("the --schema-registry-… flags require --schema-registry URL")
		}
		return nil, nil
	}
	opts := schema.Options{URL: f.url, User: f.user, TokenFile: f.tokenFile, ClusterToken: cluster.Token}
	if cluster.Token == nil && cluster.TokenFile != "" {
		opts.ClusterToken = client.TokenFromFile(cluster.TokenFile)
	}
	if f.passwordFile != "" {
		if opts.Password, err = client.ReadPassword(registryFlag, f.passwordFile); err != nil {
			return nil, usagef("%v", err)
		}
	}
	if opts.TLS, err = f.tlsConfig(brokerCA); err != nil {
		return nil, usagef("%v", err)
	}
	if r, err = schema.NewRegistry(opts); err != nil {
		return nil, usagef("--schema-registry: %v", err)
	}
	if !r.Secure() && (f.ca != "" || f.cert != "") {
		return nil, usagef("--schema-registry-ca and --schema-registry-cert require an https:// URL")
	}
	return r, nil
}

const registryFlag = "--schema-registry"

func (f *registryFlags) tlsConfig(brokerCA string) (*tls.Config, error) {
	c, err := client.TLSFiles{CA: f.ca, Cert: f.cert, Key: f.key, Flag: registryFlag}.Load()
	if err != nil || f.ca != "" || brokerCA == "" {
		return c, err
	}
	if c.RootCAs, err = x509.SystemCertPool(); err != nil { // the system has none
		c.RootCAs = x509.NewCertPool()
	}
	return c, client.TLSFiles{CA: brokerCA, Flag: "--tls"}.AddRoots(c.RootCAs)
}
