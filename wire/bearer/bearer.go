// Package bearer authenticates clients with SASL/OAUTHBEARER, using a token file that an external process such as
// Kubernetes, an agent or a script refreshes.
package bearer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/streambus/streambus/internal/textfile"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

// ErrRejected reports that the broker did not accept the token.
var ErrRejected = errors.New("the broker rejected the OAuth token")

// File returns a mechanism that reads the token from the named file at each authentication.
func File(name string) sasl.Mechanism {
	return Mechanism("in "+name, nil, func(context.Context) (string, error) { return Read(name) })
}

// Mechanism returns a mechanism that calls token at each authentication, and sends the SASL extensions with the result.
// origin completes "the token" in errors.
func Mechanism(origin string, extensions map[string]string, token func(context.Context) (string, error)) sasl.Mechanism {
	return mechanism{origin, oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		t, err := token(ctx)
		return oauth.Auth{Token: t, Extensions: extensions}, err
	})}
}

// mechanism wraps franz-go's to explain a rejection, which franz-go reports as "unexpected data".
type mechanism struct {
	origin string
	sasl.Mechanism
}

func (m mechanism) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	_, first, err := m.Mechanism.Authenticate(ctx, host)
	return m, first, err
}

// Challenge implements sasl.Session. The response is empty on success and a JSON error otherwise (RFC 7628, 3.2.2).
func (m mechanism) Challenge(response []byte) (done bool, next []byte, err error) {
	if len(response) == 0 {
		return true, nil, nil
	}
	var failure struct{ Status string }
	if json.Unmarshal(response, &failure) != nil || failure.Status == "" {
		failure.Status = "unknown"
	}
	return false, nil, fmt.Errorf("%w %s (status %.40q): check its expiry, issuer and audience; the broker's log has the reason",
		ErrRejected, m.origin, failure.Status)
}

// maxTokenBytes is the size limit of a token. Kafka's own limit is lower.
const maxTokenBytes = 1 << 20

// Read returns the token in a file. Errors never quote the file's content.
func Read(name string) (string, error) {
	b, err := textfile.Read(name)
	if err != nil {
		return "", fmt.Errorf("read OAuth token: %w", err)
	}
	token := strings.TrimSpace(string(b))
	switch {
	case len(token) > maxTokenBytes:
		err = errors.New("the token is larger than 1 MiB")
	case token == "":
		err = errors.New("the file is empty")
	case strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }):
		err = errors.New("the file contains more than a token")
	}
	if err != nil {
		return "", fmt.Errorf("read OAuth token: %s: %w", name, err)
	}
	return token, nil
}
