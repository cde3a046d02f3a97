package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/streambus/streambus/internal/textfile"
	"github.com/streambus/streambus/wire/bearer"
	"github.com/streambus/streambus/wire/scram"
)

// OAuthBearer is the SASL mechanism that authenticates with a token from an identity provider.
const OAuthBearer = "OAUTHBEARER"

// Mechanisms lists the supported SASL mechanisms.
var Mechanisms = []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", OAuthBearer}

// ErrMechanism reports a mechanism that is not one of Mechanisms.
var ErrMechanism = fmt.Errorf("must be one of %s", strings.Join(Mechanisms, ", "))

// NoSASLAdvice explains ILLEGAL_SASL_STATE, with which a broker answers authentication on a listener without SASL.
const NoSASLAdvice = "this listener does not use SASL: omit the --sasl flags, or use the port of a SASL listener"

// Security configures TLS and SASL. The zero value is plaintext without authentication.
type Security struct {
	TLS       *tls.Config // nil for plaintext
	Mechanism string      // one of Mechanisms; empty for no authentication
	User      string
	Password  string
	TokenFile string // replaces User and Password for OAuthBearer

	AllowCommonName bool // with TLS: see CommonNameDialer

	// Source is the properties file from which the credentials come, for advice. It is empty if they come from flags.
	Source string
	// Token, if set, returns a current token for OAuthBearer and replaces TokenFile.
	Token func(context.Context) (string, error)

	custom sasl.Mechanism // for the mechanisms that only a properties file configures
}

// Opts returns the options of a Kafka client.
func (s Security) Opts() (list []kgo.Opt) {
	if s.TLS != nil && s.AllowCommonName {
		list = append(list, kgo.Dialer(CommonNameDialer(s.TLS, 5*time.Second)))
	} else if s.TLS != nil {
		list = append(list, kgo.DialTLSConfig(s.TLS))
	}
	if s.custom != nil {
		return append(list, kgo.SASL(s.custom))
	}
	switch s.Mechanism {
	case "PLAIN":
		list = append(list, kgo.SASL(plain.Auth{User: s.User, Pass: s.Password}.AsMechanism()))
	case "SCRAM-SHA-256":
		list = append(list, kgo.SASL(scram.SHA256(s.User, s.Password)))
	case "SCRAM-SHA-512":
		list = append(list, kgo.SASL(scram.SHA512(s.User, s.Password)))
	case OAuthBearer:
		list = append(list, kgo.SASL(bearer.File(s.TokenFile)))
	}
	return list
}

// DialTLS returns a function that connects with TLS until its context ends, or nil for plaintext.
func (s Security) DialTLS() func(ctx context.Context, network, address string) (net.Conn, error) {
	switch {
	case s.TLS == nil:
		return nil
	case s.AllowCommonName:
		return CommonNameDialer(s.TLS, 0)
	}
	return (&tls.Dialer{Config: s.TLS}).DialContext
}

// Credentials are the SASL options as a user gives them.
type Credentials struct {
	Mechanism    string // in any case; default: OAUTHBEARER with a TokenFile, and otherwise SCRAM-SHA-512
	User         string
	Password     string
	PasswordFile string // its first line is used if Password is empty
	TokenFile    string // is reread at each authentication

	Flag string // as in TLSFiles, such as --sasl
}

// Load checks the credentials and reads their files. The result has no TLS.
func (c Credentials) Load() (s Security, err error) {
	if c.Mechanism == "" && c.User == "" && c.PasswordFile == "" && c.TokenFile == "" {
		return s, nil
	}
	usual := "SCRAM-SHA-512"
	if c.TokenFile != "" {
		usual = OAuthBearer
	}
	s.Mechanism, s.User, s.Password = strings.ToUpper(cmp.Or(c.Mechanism, usual)), c.User, c.Password
	mechanism := name(c.Flag, "-mechanism", "the SASL mechanism")
	switch {
	case !slices.Contains(Mechanisms, s.Mechanism):
		err = fmt.Errorf("%s %s: %w", mechanism, c.Mechanism, ErrMechanism)
	case s.Mechanism == OAuthBearer && (c.TokenFile == "" || c.User != "" || c.PasswordFile != ""):
		err = fmt.Errorf("%s %s needs %s and takes no user or password: the token identifies the principal",
			mechanism, s.Mechanism, name(c.Flag, "-token-file", "a token file"))
	case s.Mechanism == OAuthBearer:
		s.TokenFile = c.TokenFile
		if _, err = bearer.Read(c.TokenFile); err != nil {
			err = fmt.Errorf("%s: %w", name(c.Flag, "-token-file", "the token file"), err)
		}
	case c.User == "" || c.Password == "" && c.PasswordFile == "":
		err = fmt.Errorf("%s %s needs %s and %s", mechanism, s.Mechanism,
			name(c.Flag, "-user", "a user"), name(c.Flag, "-password-file", "a password file"))
	case c.Password == "":
		s.Password, err = ReadPassword(c.Flag, c.PasswordFile)
	}
	return s, err
}

// WarnUnused writes a warning if the mechanism does not use the token file that the user gave.
func WarnUnused(w io.Writer, mechanism, tokenFile string) {
	if tokenFile != "" && mechanism != "" && !strings.EqualFold(mechanism, OAuthBearer) {
		fmt.Fprintf(w, "warning: authentication to the brokers with %s does not use --sasl-token-file\n", mechanism)
	}
}

// ReadPassword returns the first line of a file, which must not be empty. flag is as in TLSFiles.
func ReadPassword(flag, file string) (string, error) {
	option := name(flag, "-password-file", "the password file")
	password, err := textfile.FirstLine(file)
	if err != nil {
		return "", fmt.Errorf("%s: %w", option, err)
	}
	if password == "" {
		return "", fmt.Errorf("%s %s: the first line is empty; it must be the password", option, file)
	}
	return password, nil
}
