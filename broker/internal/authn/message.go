package authn

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"
)

// first is a SCRAM client's first message (RFC 5802, section 7):
//
//	n,a=AUTHZID,n=USER,r=NONCE,EXTENSIONS
//	|          |_______________________ bare
//	|_________| header
type first struct {
	header string // with its last comma
	bare   string
	authz  string // "" where none is given
	user   string
	nonce  string
}

// final is its last one: c=HEADER,r=NONCE,EXTENSIONS,p=PROOF.
type final struct {
	signed  string // all before ",p="
	binding []byte
	nonce   string
	proof   []byte
}

func parseFirst(in []byte) (f first, err error) {
	parts := strings.SplitN(string(in), ",", 3)
	if len(parts) < 3 {
		return f, fmt.Errorf("no SCRAM message")
	}
	switch parts[0] {
	case "n", "y": // y: the client could bind to TLS, and thinks that the server cannot, which is right
	default:
		return f, fmt.Errorf("channel binding (%.20q) is not served", parts[0])
	}
	f.header, f.bare = parts[0]+","+parts[1]+",", parts[2]
	if parts[1] != "" {
		if f.authz, err = name(parts[1], "a="); err != nil {
			return f, err
		}
	}
	attributes := strings.Split(f.bare, ",")
	if len(attributes) < 2 || strings.HasPrefix(f.bare, "m=") {
		return f, fmt.Errorf("no user and nonce, or an extension that must be known")
	}
	if f.user, err = name(attributes[0], "n="); err != nil {
		return f, err
	}
	f.nonce, err = nonce(attributes[1])
	return f, err
}

func parseFinal(in []byte) (f final, err error) {
	at := bytes.LastIndex(in, []byte(",p="))
	if at < 0 {
		return f, fmt.Errorf("no proof")
	}
	f.signed = string(in[:at])
	attributes := strings.Split(f.signed, ",")
	binding, ok := strings.CutPrefix(attributes[0], "c=")
	if !ok || len(attributes) < 2 {
		return f, fmt.Errorf("no channel binding and nonce")
	}
	if f.binding, err = base64.StdEncoding.DecodeString(binding); err != nil {
		return f, fmt.Errorf("channel binding: %w", err)
	}
	if f.proof, err = base64.StdEncoding.DecodeString(string(in[at+len(",p="):])); err != nil {
		return f, fmt.Errorf("proof: %w", err)
	}
	f.nonce, err = nonce(attributes[1])
	return f, err
}

// name reads a user's name, in which "=2C" is a comma and "=3D" an equals sign; no other may stand there.
func name(attribute, prefix string) (string, error) {
	coded, ok := strings.CutPrefix(attribute, prefix)
	if !ok || coded == "" {
		return "", fmt.Errorf("no user where %q should be", prefix)
	}
	plain := unescape.Replace(coded)
	if strings.Count(coded, "=") != strings.Count(coded, "=2C")+strings.Count(coded, "=3D") {
		return "", fmt.Errorf("the user's name has an equals sign that is none of =2C and =3D")
	}
	return plain, nil
}

var unescape = strings.NewReplacer("=2C", ",", "=3D", "=")

func nonce(attribute string) (string, error) {
	n, ok := strings.CutPrefix(attribute, "r=")
	if !ok || n == "" {
		return "", fmt.Errorf("no nonce")
	}
	for i := range len(n) {
		if n[i] < 0x21 || n[i] > 0x7e {
			return "", fmt.Errorf("the nonce is not of printable characters")
		}
	}
	return n, nil
}
