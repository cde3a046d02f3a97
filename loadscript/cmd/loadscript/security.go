package main

import (
	"crypto/tls"
	"errors"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/wire/client"
)

// securityFlags configure TLS and SASL authentication. Except for the stores, they have the
// same names as in streambus.
type securityFlags struct {
	tls, allowCommonName          bool
	ca, cert, key, serverName     string
	mechanism, user, passwordFile string
	tokenFile                     string
	keystore, truststore          client.Store
}

func (f *securityFlags) add(flags *pflag.FlagSet) {
	flags.BoolVar(&f.tls, "tls", false, "connect with TLS")
	flags.StringVar(&f.ca, "tls-ca", "", "PEM `file` of CA certificates to trust (implies --tls; default: the system's)")
	flags.StringVar(&f.cert, "tls-cert", "", "PEM `file` with the client certificate, for mutual TLS (implies --tls)")
	flags.StringVar(&f.key, "tls-key", "", "PEM `file` with the client's private key")
	storeFlags(flags, &f.keystore, "tls-keystore", "the client's private key and certificate, for mutual TLS")
	storeFlags(flags, &f.truststore, "tls-truststore", "the CA certificates to trust")
	flags.StringVar(&f.serverName, "tls-server-name", "", "`name` to verify in the brokers' certificates, if it differs from their address")
	flags.BoolVar(&f.allowCommonName, "tls-allow-cn", false,
		"accept a certificate that names the broker only in its common name, as Java clients do (implies --tls)")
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
	for name, field := range map[string]*bool{"STREAMBUS_TLS": &f.tls, "STREAMBUS_TLS_ALLOW_CN": &f.allowCommonName} {
		if v := environment(name); v != "" && !*field {
			var err error
			if *field, err = strconv.ParseBool(v); err != nil {
				return usagef("environment %s: %q must be true or false", name, v)
			}
		}
	}
	return nil
}

// security combines the flags with a properties file. brokers is the value of --brokers. The environment is ignored if
// that is empty, because the embedded broker needs no authentication, and if there is a file.
func (f *securityFlags) security(brokers []string, file *client.Properties) (s client.Security, err error) {
	if len(brokers) > 0 && file.Path == "" {
		if err := f.fromEnv(os.Getenv); err != nil {
			return s, err
		}
	}
	if len(brokers) == 0 && *f != (securityFlags{}) {
		return s, usagef("--tls and --sasl flags require --brokers: the embedded broker uses neither")
	}
	if s, err = f.load(file); err == nil && len(brokers) == 0 && (s.TLS != nil || s.Mechanism != "") {
		err = usagef("%s: security.protocol requires bootstrap.servers or --brokers: the embedded broker uses neither TLS nor SASL", file.Path)
	}
	return s, err
}

// load reads the files that the flags and the properties name.
func (f *securityFlags) load(file *client.Properties) (s client.Security, err error) {
	s, err = file.Credentials(client.Credentials{Mechanism: f.mechanism, User: f.user, PasswordFile: f.passwordFile,
		TokenFile: f.tokenFile, Flag: "--sasl"})
	if n := diag.Nearest(strings.ToUpper(f.mechanism), client.Mechanisms); errors.Is(err, client.ErrMechanism) && n != "" {
		return s, usagef("%v; did you mean %s?", err, n)
	}
	if err == nil {
		s.AllowCommonName = f.allowCommonName
		s.TLS, err = f.tlsConfig()
	}
	if err == nil {
		err = file.SecureTLS(&s)
	}
	if err != nil {
		return s, usagef("%v", err)
	}
	return s, nil
}

// tlsConfig returns nil if no flag asks for TLS.
func (f *securityFlags) tlsConfig() (*tls.Config, error) {
	files := client.TLSFiles{CA: f.ca, Cert: f.cert, Key: f.key, ServerName: f.serverName}
	keys, trust := f.keystore != client.Store{}, f.truststore != client.Store{}
	switch {
	case !f.tls && !f.allowCommonName && files == client.TLSFiles{} && !keys && !trust:
		return nil, nil
	case trust && f.ca != "":
		return nil, errors.New("--tls-truststore and --tls-ca (or STREAMBUS_TLS_CA) both name the trusted certificates: use one")
	case keys && f.cert != "":
		return nil, errors.New("--tls-keystore and --tls-cert (or STREAMBUS_TLS_CERT) both name the client certificate: use one")
	}
	files.Flag = "--tls"
	c, err := files.Load()
	if err == nil && trust {
		c.RootCAs, err = f.truststore.Roots("--tls-truststore")
	}
	if err == nil && keys {
		c.Certificates, err = f.keystore.Certificates("--tls-keystore")
	}
	return c, err
}

func storeFlags(flags *pflag.FlagSet, s *client.Store, name, holds string) {
	flags.StringVar(&s.Path, name, "", "PKCS#12 or JKS `file` with "+holds+" (implies --tls)")
	flags.StringVar(&s.PasswordFile, name+"-password-file", "", "`file` whose first line is the password of --"+name)
}
