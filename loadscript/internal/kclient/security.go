package kclient

import (
	"crypto/tls"

	"github.com/twmb/franz-go/pkg/kgo"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/streambus/streambus/wire/bearer"
	"github.com/streambus/streambus/wire/scram"
)

// Security configures TLS and SASL. The zero value is plaintext without authentication.
type Security struct {
	TLS       *tls.Config // nil for plaintext
	Mechanism string      // one of Mechanisms; empty for no authentication
	User      string
	Password  string
	TokenFile string // replaces User and Password for OAuthBearer
}

// OAuthBearer is the SASL mechanism that authenticates with a token from an identity provider.
const OAuthBearer = "OAUTHBEARER"

// Mechanisms lists the supported SASL mechanisms.
var Mechanisms = []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", OAuthBearer}

func (s Security) opts() (list []kgo.Opt) {
	if s.TLS != nil {
		list = append(list, kgo.DialTLSConfig(s.TLS))
	}
	switch s.Mechanism {
	case "PLAIN":
		list = append(list, kgo.SASL(saslplain.Auth{User: s.User, Pass: s.Password}.AsMechanism()))
	case "SCRAM-SHA-256":
		list = append(list, kgo.SASL(scram.SHA256(s.User, s.Password)))
	case "SCRAM-SHA-512":
		list = append(list, kgo.SASL(scram.SHA512(s.User, s.Password)))
	case OAuthBearer:
		list = append(list, kgo.SASL(bearer.File(s.TokenFile)))
	}
	return list
}
