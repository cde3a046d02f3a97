package main

import (
	"errors"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/streambus/streambus/internal/client"
	"github.com/streambus/streambus/loadscript/internal/script/diag"
)

// securityFlags configure TLS and SASL authentication. Except for the PKCS#12 stores, they have the
// same names as in streambus.
type securityFlags struct {
	tls, allowCommonName          bool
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

// security loads the files that the flags name. brokers is the value of --brokers; if it is empty, the environment is
// ignored, because the embedded broker needs no authentication.
func (f *securityFlags) security(brokers []string) (s client.Security, err error) {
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
	s, err = client.Credentials{Mechanism: f.mechanism, User: f.user, PasswordFile: f.passwordFile, TokenFile: f.tokenFile,
		Flag: "--sasl"}.Load()
	if n := diag.Nearest(strings.ToUpper(f.mechanism), client.Mechanisms); errors.Is(err, client.ErrMechanism) && n != "" {
		return s, usagef("%v; did you mean %s?", err, n)
	} else if err != nil {
		return s, usagef("%v", err)
	}
	files := client.TLSFiles{CA: f.ca, Cert: f.cert, Key: f.key, ServerName: f.serverName}
	if !f.tls && !f.allowCommonName && files == (client.TLSFiles{}) && f.keystore == (storeFlags{}) && f.truststore == (storeFlags{}) {
		return s, nil
	}
	files.Flag, s.AllowCommonName = "--tls", f.allowCommonName
	if s.TLS, err = files.Load(); err != nil {
		return s, usagef("%v", err)
	}
	return s, f.addStores(s.TLS)
}
