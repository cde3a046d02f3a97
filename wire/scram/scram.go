// Package scram authenticates clients with SASL/SCRAM. It wraps franz-go's mechanisms to limit the iteration count that
// a server can demand. The server side is in broker/internal/server/authn.
package scram

import (
	"context"
	"fmt"
	"regexp"
	"strconv"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// SHA256 returns the SCRAM-SHA-256 mechanism.
func SHA256(user, password string) sasl.Mechanism {
	return bounded{scram.Auth{User: user, Pass: password}.AsSha256Mechanism()}
}

// SHA512 returns the SCRAM-SHA-512 mechanism.
func SHA512(user, password string) sasl.Mechanism {
	return bounded{scram.Auth{User: user, Pass: password}.AsSha512Mechanism()}
}

// maxIterations limits the server's iteration count, with which a hostile server could otherwise consume unbounded CPU.
// Kafka's brokers use at most 16,384.
const maxIterations = 1_000_000

// bounded is a SCRAM mechanism that enforces maxIterations.
type bounded struct{ sasl.Mechanism }

func (b bounded) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	s, first, err := b.Mechanism.Authenticate(ctx, host)
	return boundedSession{s}, first, err
}

type boundedSession struct{ sasl.Session }

var iterationCount = regexp.MustCompile(`,i=([0-9]+)`)

func (b boundedSession) Challenge(in []byte) (done bool, out []byte, err error) {
	if m := iterationCount.FindSubmatch(in); m != nil {
		if n, err := strconv.Atoi(string(m[1])); err != nil || n > maxIterations {
			return false, nil, fmt.Errorf("the server requires %.20s SCRAM iterations, more than the limit of %d: is it a Kafka broker?",
				m[1], maxIterations)
		}
	}
	return b.Session.Challenge(in)
}
