package main

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/streambus/streambus/loadscript/internal/kclient"
	"github.com/streambus/streambus/loadscript/internal/script/diag"
	"github.com/streambus/streambus/wire/bearer"
)

// securityFlags configure TLS and SASL authentication. Except for the PKCS#12 stores, they have the
// same names as in streambus.
type securityFlags struct {
	tls                           bool
	ca, cert, key, serverName     string
	mechanism, user, passwordFile string
	tokenFile                     string
	keystore, truststore          storeFlags
}

func (f *securityFlags) add(flags *pflag.FlagSet) {
	flags.BoolVar(&f.tls, "tls", false, "connect with TLS")
	flags.StringVar(&f.ca, "tls-ca", "", "PEM `file` of CA certificates to trust (implies --tls; default: the system's)")
	flags.StringVar(&f.cert, "tls-cert", "", "PEM `file` with the client certificate, for mutual TLS (implies --tls)")
	flags.StringVar(&f.key, "tls-key", "", "PEM `file` with the client's private key")
	f.keystore.add(flags, "tls-keystore", "the client's private key and certificate, for mutual TLS")
	f.truststore.add(flags, "tls-truststore", "the CA certificates to trust")
	flags.StringVar(&f.serverName, "tls-server-name", "", "`name` to verify in the brokers' certificates, if it differs from their address")
	flags.StringVar(&f.mechanism, "sasl-mechanism", "",
		"SASL `mechanism`: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 (the default) or OAUTHBEARER")
	flags.StringVar(&f.user, "sasl-user", "", "SASL user `name`")
	flags.StringVar(&f.passwordFile, "sasl-password-file", "", "`file` whose first line is the password")
	flags.StringVar(&f.tokenFile, "sasl-token-file", "", "`file` with an OAUTHBEARER token; it is reread at each authentication")
}

// fromEnv fills unset flags from the environment variables that streambus also uses, such as STREAMBUS_SASL_USER for
// --sasl-user.
func (f *securityFlags) fromEnv(environment func(string) string) error {
	byToken, byUser := f.tokenFile != "", f.user != "" // a method chosen by flag overrides the other in the environment
	for name, field := range map[string]*string{
		"TLS_CA": &f.ca, "TLS_CERT": &f.cert, "TLS_KEY": &f.key, "TLS_SERVER_NAME": &f.serverName,
		"SASL_MECHANISM": &f.mechanism, "SASL_USER": &f.user, "SASL_PASSWORD_FILE": &f.passwordFile, "SASL_TOKEN_FILE": &f.tokenFile,
	} {
		if byToken && strings.HasPrefix(name, "SASL_") || byUser && name == "SASL_TOKEN_FILE" {
			continue
		}
		if *field == "" {
			*field = environment("STREAMBUS_" + name)
		}
	}
	if v := environment("STREAMBUS_TLS"); v != "" && !f.tls {
		var err error
		if f.tls, err = strconv.ParseBool(v); err != nil {
			return usagef("environment STREAMBUS_TLS: %q must be true or false", v)
		}
	}
	return nil
}

// security loads the files that the flags name. brokers is the value of --brokers; if it is empty, the environment is
// ignored, because the embedded broker needs no authentication.
func (f *securityFlags) security(brokers []string) (s kclient.Security, err error) {
	if len(brokers) > 0 {
		if err := f.fromEnv(os.Getenv); err != nil {
			return s, err
		}
	}
	if *f == (securityFlags{}) {
		return s, nil
	}
	if len(brokers) == 0 {
		return s, usagef("--tls and --sasl flags require --brokers: the embedded broker uses neither")
	}
	if f.tls || f.ca != "" || f.cert != "" || f.key != "" || f.serverName != "" || f.keystore != (storeFlags{}) ||
		f.truststore != (storeFlags{}) {
		if s.TLS, err = f.config(); err != nil {
			return s, err
		}
	}
	if f.mechanism == "" && f.user == "" && f.passwordFile == "" && f.tokenFile == "" {
		return s, nil
	}
	usual := "SCRAM-SHA-512"
	if f.tokenFile != "" {
		usual = kclient.OAuthBearer
	}
	s.Mechanism, s.User = strings.ToUpper(cmp.Or(f.mechanism, usual)), f.user
	if !slices.Contains(kclient.Mechanisms, s.Mechanism) {
		msg := fmt.Sprintf("--sasl-mechanism %s: must be one of %s", f.mechanism, strings.Join(kclient.Mechanisms, ", "))
		if n := diag.Nearest(s.Mechanism, kclient.Mechanisms); n != "" {
			msg += fmt.Sprintf("; did you mean %s?", n)
		}
		return s, usagef("%s", msg)
	}
	if s.Mechanism == kclient.OAuthBearer {
		if f.tokenFile == "" || f.user != "" || f.passwordFile != "" {
			return s, usagef("--sasl-mechanism %s needs --sasl-token-file and takes no user or password: the token identifies the principal", s.Mechanism)
		}
		if _, err := bearer.Read(f.tokenFile); err != nil {
			return s, usagef("--sasl-token-file: %v", err)
		}
		s.TokenFile = f.tokenFile
		return s, nil
	}
	if f.user == "" || f.passwordFile == "" {
		return s, usagef("--sasl-mechanism %s needs --sasl-user and --sasl-password-file", s.Mechanism)
	}
	text, err := os.ReadFile(f.passwordFile)
	if err != nil {
		return s, usagef("--sasl-password-file: %v", err)
	}
	s.Password, _, _ = strings.Cut(string(text), "\n")
	if s.Password = strings.TrimSuffix(s.Password, "\r"); s.Password == "" {
		return s, usagef("--sasl-password-file %s: the first line is empty; it must be the password", f.passwordFile)
	}
	return s, nil
}

func (f *securityFlags) config() (*tls.Config, error) {
	c := &tls.Config{ServerName: f.serverName}
	if f.ca != "" {
		pem, err := os.ReadFile(f.ca)
		if err != nil {
			return nil, usagef("--tls-ca: %v", err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, usagef("--tls-ca %s: no PEM certificate found", f.ca)
		}
	}
	if (f.cert == "") != (f.key == "") {
		return nil, usagef("--tls-cert and --tls-key must be used together")
	}
	if f.cert != "" {
		pair, err := tls.LoadX509KeyPair(f.cert, f.key)
		if err != nil {
			return nil, usagef("--tls-cert %s, --tls-key %s: %v", f.cert, f.key, err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, f.addStores(c)
}
