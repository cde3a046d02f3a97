//go:build e2e

package operations

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"strconv"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/wire"
)

const stormLogins = 3000

// loginStorm has a fleet behind one address connect to one broker at once. Each login begins before the first has ended.
//
// The test speaks SCRAM itself, so that it hashes the password only once. A fleet does that on many machines in parallel.
func (a *applications) loginStorm() {
	a.t.Run("login storm", func(t *testing.T) {
		conns := make([]*harness.RawConn, stormLogins)
		for i := range conns {
			conns[i] = harness.Dial(t, a.machines[0].Client)
		}
		// exchange sends a request on every connection before it reads the responses.
		exchange := func(request func(i int) wire.Message, resp wire.Message, received func(i int)) {
			correlations := make([]int32, len(conns))
			for i, conn := range conns {
				correlations[i] = conn.Send(1, request(i))
			}
			for i, conn := range conns {
				conn.Recv(1, correlations[i], resp)
				received(i)
			}
		}
		exchange(func(int) wire.Message { return &wire.SASLHandshakeRequest{Mechanism: []byte("SCRAM-SHA-256")} },
			new(wire.SASLHandshakeResponse), func(int) {})

		var resp wire.SASLAuthenticateResponse
		first, replies := "n=apps,r="+rand.Text(), make([]string, len(conns))
		keepReply := func(i int) {
			if resp.ErrorCode != wire.CodeNone {
				t.Fatalf("login %d: %v", i, resp.ErrorCode)
			}
			replies[i] = string(resp.AuthBytes)
		}
		exchange(func(int) wire.Message { return &wire.SASLAuthenticateRequest{AuthBytes: []byte("n,," + first)} }, &resp, keepReply)
		key := scramClientKey(t, replies[0])
		exchange(func(i int) wire.Message {
			return &wire.SASLAuthenticateRequest{AuthBytes: scramFinal(key, first, replies[i])}
		},
			&resp, keepReply)
	})
}

// scramClientKey derives RFC 5802's ClientKey from a challenge of the form r=NONCE,s=SALT,i=ITERATIONS.
func scramClientKey(t *testing.T, challenge string) []byte {
	fields := strings.Split(challenge, ",")
	salt, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(fields[1], "s="))
	harness.Must(t, err)
	iterations, err := strconv.Atoi(strings.TrimPrefix(fields[2], "i="))
	harness.Must(t, err)
	salted, err := pbkdf2.Key(sha256.New, password, salt, iterations, sha256.Size)
	harness.Must(t, err)
	return hmacOf(salted, "Client Key")
}

// scramFinal returns the client's final message.
func scramFinal(clientKey []byte, first, challenge string) []byte {
	nonce, _, _ := strings.Cut(challenge, ",")
	final, storedKey := "c=biws,"+nonce, sha256.Sum256(clientKey)
	proof := hmacOf(storedKey[:], first+","+challenge+","+final)
	subtle.XORBytes(proof, proof, clientKey)
	return []byte(final + ",p=" + base64.StdEncoding.EncodeToString(proof))
}

func hmacOf(key []byte, message string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(message))
	return h.Sum(nil)
}
