package authn

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"
)

// clientFirst is a SCRAM client's first message (RFC 5802, section 7):
//
//	n,a=AUTHZID,n=USER,r=NONCE,EXTENSIONS
//	|          |_______________________ bare
//	|_________| header
type clientFirst struct {
	header string // with its last comma
	bare   string
	authz  string // "" where none is given
	user   string
	nonce  string
}

// clientFinal is the client's last message: c=HEADER,r=NONCE,EXTENSIONS,p=PROOF.
type clientFinal struct {
	signed  string // all before ",p="
	binding []byte
	nonce   string
	proof   []byte
}

func parseFirst(in []byte) (f clientFirst, err error) {
	parts := strings.SplitN(string(in), ",", 3)
	if len(parts) < 3 {
		return f, fmt.Errorf("not a SCRAM message")
	}
	switch parts[0] {
	case "n", "y": // y: the client supports channel binding and correctly assumes that the server does not
	default:
		return f, fmt.Errorf("channel binding (%.20q) is not supported", parts[0])
	}
	f.header, f.bare = parts[0]+","+parts[1]+",", parts[2]
	if parts[1] != "" {
		if f.authz, err = parseName(parts[1], "a="); err != nil {
			return f, err
		}
	}
	attributes := strings.Split(f.bare, ",")
	if len(attributes) < 2 || strings.HasPrefix(f.bare, "m=") {
		return f, fmt.Errorf("missing user or nonce, or unsupported mandatory extension")
	}
	if f.user, err = parseName(attributes[0], "n="); err != nil {
		return f, err
	}
	f.nonce, err = parseNonce(attributes[1])
	return f, err
}

func parseFinal(in []byte) (f clientFinal, err error) {
	at := bytes.LastIndex(in, []byte(",p="))
	if at < 0 {
		return f, fmt.Errorf("missing proof")
	}
	f.signed = string(in[:at])
	attributes := strings.Split(f.signed, ",")
	binding, ok := strings.CutPrefix(attributes[0], "c=")
	if !ok || len(attributes) < 2 {
		return f, fmt.Errorf("missing channel binding or nonce")
	}
	if f.binding, err = base64.StdEncoding.DecodeString(binding); err != nil {
		return f, fmt.Errorf("channel binding: %w", err)
	}
	if f.proof, err = base64.StdEncoding.DecodeString(string(in[at+len(",p="):])); err != nil {
		return f, fmt.Errorf("proof: %w", err)
	}
	f.nonce, err = parseNonce(attributes[1])
	return f, err
}

// parseName decodes a user name, in which "=2C" is a comma and "=3D" an equals sign. Any other "=" is an error.
func parseName(attribute, prefix string) (string, error) {
	coded, ok := strings.CutPrefix(attribute, prefix)
	if !ok || coded == "" {
		return "", fmt.Errorf("missing user name in attribute %q", prefix)
	}
	plain := unescape.Replace(coded)
	if strings.Count(coded, "=") != strings.Count(coded, "=2C")+strings.Count(coded, "=3D") {
		return "", fmt.Errorf("invalid escape in user name: only =2C and =3D are allowed")
	}
	return plain, nil
}

var unescape = strings.NewReplacer("=2C", ",", "=3D", "=")

func parseNonce(attribute string) (string, error) {
	n, ok := strings.CutPrefix(attribute, "r=")
	if !ok || n == "" {
		return "", fmt.Errorf("missing nonce")
	}
	for i := range len(n) {
		if n[i] < 0x21 || n[i] > 0x7e {
			return "", fmt.Errorf("nonce contains non-printable characters")
		}
	}
	return n, nil
}
