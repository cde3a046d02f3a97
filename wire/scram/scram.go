// Package scram logs clients in by SCRAM. It is franz-go's, but for a server that would keep them busy. The broker's side is broker/internal/authn.
package scram

import (
	"context"
	"fmt"
	"regexp"
	"strconv"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// SHA256 logs in by SCRAM-SHA-256.
func SHA256(user, password string) sasl.Mechanism {
	return bounded{scram.Auth{User: user, Pass: password}.AsSha256Mechanism()}
}

// SHA512 logs in by SCRAM-SHA-512.
func SHA512(user, password string) sasl.Mechanism {
	return bounded{scram.Auth{User: user, Pass: password}.AsSha512Mechanism()}
}

// mostRounds is how many rounds of hashing a server may ask for. Kafka's brokers ask for 16,384 at most; a number without a limit would keep this
// machine busy for as long as whoever answers there likes.
const mostRounds = 1_000_000

// bounded is a SCRAM mechanism that keeps to mostRounds.
type bounded struct{ sasl.Mechanism }

func (b bounded) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	s, first, err := b.Mechanism.Authenticate(ctx, host)
	return boundedSession{s}, first, err
}

type boundedSession struct{ sasl.Session }

var rounds = regexp.MustCompile(`,i=([0-9]+)`)

func (b boundedSession) Challenge(in []byte) (done bool, out []byte, err error) {
	if m := rounds.FindSubmatch(in); m != nil {
		if n, err := strconv.Atoi(string(m[1])); err != nil || n > mostRounds {
			return false, nil, fmt.Errorf("the server asks for %.20s rounds of hashing to log in, and at most %d are done: is it a Kafka broker?", m[1], mostRounds)
		}
	}
	return b.Session.Challenge(in)
}
