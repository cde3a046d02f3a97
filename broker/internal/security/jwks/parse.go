package jwks

import (
	"errors"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/json"
	"github.com/streambus/streambus/internal/textfile"
)

// Skipped is a key that cannot verify signatures.
type Skipped struct{ ID, Why string }

// Parse returns the public keys of a key set and the entries that it skipped. A set without a usable key is an error.
func Parse(b []byte) (keys []jose.JSONWebKey, skipped []Skipped, err error) {
	if b, err = textfile.Decode(b); err != nil {
		return nil, nil, err
	}
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(b, &set); err != nil {
		return nil, nil, errors.New("not a JSON Web Key Set (JWKS)") // the parser's error could quote a key
	}
	for _, raw := range set.Keys {
		var members publicMembers
		if json.Unmarshal(raw, &members) != nil {
			skipped = append(skipped, members.skip("it is not a JSON object with string members"))
		} else if key, err := members.key(); err != nil {
			skipped = append(skipped, members.skip(err.Error()))
		} else {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return nil, skipped, errors.New("the key set has no RSA, ECDSA or EdDSA public key")
	}
	return keys, skipped, nil
}

// publicMembers are the members of a JWK that verification needs. Leaving out the rest drops private keys, and also
// x5c and x5t, which some providers encode wrongly and for which go-jose would reject the whole key.
type publicMembers struct {
	Type      string `json:"kty"`
	ID        string `json:"kid,omitempty"`
	Use       string `json:"use,omitempty"`
	Algorithm string `json:"alg,omitempty"`
	Curve     string `json:"crv,omitempty"`
	N         string `json:"n,omitempty"`
	E         string `json:"e,omitempty"`
	X         string `json:"x,omitempty"`
	Y         string `json:"y,omitempty"`
}

func (m publicMembers) skip(why string) Skipped {
	return Skipped{ID: fmt.Sprintf("%.100s", m.ID), Why: fmt.Sprintf("%.200s", why)}
}

// base64URL converts padded or standard base64 to the unpadded URL alphabet that RFC 7518 requires.
var base64URL = strings.NewReplacer("=", "", "+", "-", "/", "_")

func (m publicMembers) key() (key jose.JSONWebKey, err error) {
	if m.Type == "oct" {
		return key, errors.New("it is a symmetric key; only RSA, ECDSA and EdDSA keys are accepted")
	}
	for _, number := range []*string{&m.N, &m.E, &m.X, &m.Y} {
		*number = base64URL.Replace(*number)
	}
	normalized, err := json.Marshal(m)
	if err == nil {
		err = key.UnmarshalJSON(normalized)
	}
	if err == nil && !key.Valid() {
		err = errors.New("it is not a valid public key")
	}
	return key, err
}
