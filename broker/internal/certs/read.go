package certs

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/textfile"
	"software.sslmate.com/src/go-pkcs12"
)

// Source is a file with keys or certificates, or their text.
type Source struct {
	Path string
	Text string // of a setting; looked at where there is no Path
}

func (s Source) String() string {
	if s.Path != "" {
		return s.Path
	}
	return "the text in the settings"
}

// Secrets open what is encrypted.
type Secrets struct{ Store, Key string }

// mostBytes bounds a file: it was not meant when it is larger.
const mostBytes = 16 << 20

// pile is what was found, in the order of the files.
type pile struct {
	certs  []*x509.Certificate
	keys   []crypto.Signer
	others []string // things of no use here, in words
	format string   // of the last source: PEM or PKCS12
}

// read adds what a source holds. trust says that only certificates are wanted.
func (p *pile) read(s Source, secret Secrets, trust bool) error {
	b := []byte(unfold(s.Text))
	if s.Path != "" {
		var err error
		if b, err = readFile(s.Path); err != nil {
			return fmt.Errorf("%s %w", s, err)
		}
	}
	if err := p.bytes(b, s, secret, trust); err != nil {
		return fmt.Errorf("%s %w", s, err)
	}
	return nil
}

// readFile reads what may be certificates. The error goes on after the file's name.
func readFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, unnamed(err)
	case info.IsDir():
		return nil, errors.New("is a folder; name the file in it")
	case info.Size() > mostBytes:
		return nil, fmt.Errorf("has %d bytes, which no certificates need", info.Size())
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, unnamed(err)
	}
	return b, nil
}

// unnamed takes the path out of an error of the system.
func unnamed(err error) error {
	if e := (*fs.PathError)(nil); errors.As(err, &e) {
		err = e.Err
	}
	return fmt.Errorf("cannot be read: %w", err)
}

func (p *pile) bytes(b []byte, s Source, secret Secrets, trust bool) error {
	p.format = "PKCS12"
	switch {
	case len(bytes.TrimSpace(b)) == 0:
		return errors.New("is empty")
	case bytes.HasPrefix(b, []byte{0xFE, 0xED, 0xFE, 0xED}), bytes.HasPrefix(b, []byte{0xCE, 0xCE, 0xCE, 0xCE}):
		return fmt.Errorf("is in Java's old format JKS or JCEKS, which protects keys badly; convert it: "+
			"keytool -importkeystore -srckeystore %s -destkeystore %s.p12 -deststoretype PKCS12", word(s.Path), word(s.Path))
	case b[0] == 0x30 && isPKCS12(b) && tooManyRounds(b):
		return fmt.Errorf("asks for more than %d rounds to try its password, which is not done", mostRounds)
	case b[0] == 0x30 && isPKCS12(b) && trust:
		return p.trustStore(b, s, secret)
	case b[0] == 0x30 && isPKCS12(b):
		return p.keyStore(b, s, secret)
	case b[0] == 0x30:
		return p.der(b, s, secret)
	}
	p.format = "PEM"
	text, err := textfile.Decode(b)
	if err != nil {
		return fmt.Errorf("is neither PEM nor PKCS#12: %w", err)
	}
	return p.pem(text, s, secret)
}

// isPKCS12 says whether DER begins as a PFX does, with version 3.
func isPKCS12(b []byte) bool {
	at := 2
	if len(b) > 1 && b[1] > 0x80 {
		at += int(b[1] & 0x7f)
	}
	return len(b) > at+3 && bytes.Equal(b[at:at+3], []byte{2, 1, 3})
}

func (p *pile) keyStore(b []byte, s Source, secret Secrets) error {
	key, leaf, chain, err := pkcs12.DecodeChain(b, secret.Store)
	if err != nil {
		if certs, other := pkcs12.DecodeTrustStore(b, secret.Store); other == nil {
			p.certs = append(p.certs, certs...)
			return nil // no key: what is missing is said of all together
		}
		if strings.Contains(err.Error(), "exactly one key bag") { // the library has no error value for it
			return fmt.Errorf("holds more than one private key; list the aliases with `keytool -list -keystore %[1]s`, and copy "+
				"the broker's to a new store: keytool -importkeystore -srckeystore %[1]s -srcalias ALIAS -destkeystore broker.p12", word(s.Path))
		}
		return storeError(err, secret)
	}
	p.certs = append(append(p.certs, leaf), chain...)
	return p.add(key)
}

func (p *pile) trustStore(b []byte, s Source, secret Secrets) error {
	certs, err := pkcs12.DecodeTrustStore(b, secret.Store)
	if err == nil {
		p.certs = append(p.certs, certs...)
		return nil
	}
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return storeError(err, secret)
	}
	if _, leaf, chain, other := pkcs12.DecodeChain(b, secret.Store); other == nil { // a key store: its chain is whom the owner belongs to
		p.certs = append(append(p.certs, chain...), leaf)
		return nil
	}
	return fmt.Errorf("marks no certificate as trusted (%w), so Java would not trust them either; take them out: openssl pkcs12 -in %s -nokeys -out ca.pem", err, word(s.Path))
}

// errLocked is that a password is missing.
var errLocked = errors.New("give the password")

// locked adds to an error where a missing password is given.
func locked(err error, where string) error {
	if errors.Is(err, errLocked) {
		return fmt.Errorf("%w: %s", err, where)
	}
	return err
}

func storeError(err error, secret Secrets) error {
	switch {
	case errors.Is(err, pkcs12.ErrIncorrectPassword) && secret.Store == "":
		return fmt.Errorf("is encrypted: %w", errLocked)
	case errors.Is(err, pkcs12.ErrIncorrectPassword):
		return errors.New("does not open with the password of the store that was given")
	}
	return fmt.Errorf("is a PKCS#12 file that cannot be taken: %w", err)
}

// der takes a single thing in binary form, as Windows exports it.
func (p *pile) der(b []byte, s Source, secret Secrets) error {
	p.format = "DER"
	if c, err := x509.ParseCertificate(b); err == nil {
		p.certs = append(p.certs, c)
		return nil
	}
	for _, kind := range []string{"PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY"} {
		if key, err := parseKey(&pem.Block{Type: kind, Bytes: b}, s, secret.Key); err == nil {
			return p.add(key)
		}
	}
	return errors.New("holds neither a certificate nor a private key that is known here; give it as PEM")
}

// known are blocks of PEM that are of no use, by what they are.
var known = map[string]string{
	"CERTIFICATE REQUEST": "a certificate request", "NEW CERTIFICATE REQUEST": "a certificate request", "PUBLIC KEY": "a public key", "RSA PUBLIC KEY": "a public key",
	"OPENSSH PRIVATE KEY": "a key of SSH", "PKCS7": "a PKCS#7 bundle", "X509 CRL": "a revocation list", "TRUSTED CERTIFICATE": "a certificate in OpenSSL's own format",
}

func (p *pile) pem(b []byte, s Source, secret Secrets) error {
	found := false
	for rest := b; ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		found = true
		switch {
		case block.Type == "CERTIFICATE" || block.Type == "X509 CERTIFICATE":
			c, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return fmt.Errorf("has a certificate that cannot be read: %w", err)
			}
			p.certs = append(p.certs, c)
		case known[block.Type] != "":
			p.others = append(p.others, known[block.Type])
		case strings.HasSuffix(block.Type, "PRIVATE KEY"):
			key, err := parseKey(block, s, secret.Key)
			if err != nil {
				return err
			}
			if err := p.add(key); err != nil {
				return err
			}
		}
	}
	if !found {
		return errors.New(`holds neither PEM (a line "-----BEGIN CERTIFICATE-----") nor PKCS#12`)
	}
	return nil
}

// add takes a key, of whatever type the parsers give.
func (p *pile) add(key any) error {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return fmt.Errorf("has a key that cannot sign (%T): TLS needs one of RSA, ECDSA or Ed25519", key)
	}
	same := func(k crypto.Signer) bool { return samePublic(k.Public(), signer.Public()) }
	if !slices.ContainsFunc(p.keys, same) {
		p.keys = append(p.keys, signer)
	}
	return nil
}

func samePublic(a, b crypto.PublicKey) bool {
	k, ok := a.(interface{ Equal(crypto.PublicKey) bool })
	return ok && k.Equal(b)
}

// holds says in words what is there.
func (p *pile) holds() string {
	var parts []string
	count := func(n int, one, many string) {
		switch n {
		case 0:
		case 1:
			parts = append(parts, one)
		default:
			parts = append(parts, fmt.Sprintf("%d %s", n, many))
		}
	}
	count(len(p.certs), "a certificate", "certificates")
	count(len(p.keys), "a private key", "private keys")
	others := slices.Compact(slices.Sorted(slices.Values(p.others)))
	if parts = append(parts, others...); len(parts) == 0 {
		return "nothing"
	}
	return strings.Join(parts, " and ")
}

var folded = regexp.MustCompile(`(?s)(-----BEGIN [A-Z0-9 ]+-----)(.*?)(-----END [A-Z0-9 ]+-----)`)

// unfold gives PEM its lines back, which settings have lost: Java's files join continued lines, and Kafka minds no blank.
func unfold(text string) string {
	return folded.ReplaceAllStringFunc(text, func(s string) string {
		m := folded.FindStringSubmatch(s)
		if strings.Contains(m[2], ":") { // it has headers, which end with an empty line
			return s
		}
		return "\n" + m[1] + "\n" + strings.Join(strings.Fields(m[2]), "\n") + "\n" + m[3] + "\n"
	})
}

var plain = regexp.MustCompile(`^[A-Za-z0-9_./:=+,@%-]+$`)

// word is a path as a shell takes it.
func word(path string) string {
	switch {
	case path == "":
		return "FILE"
	case plain.MatchString(path):
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}

// Read gives all certificates of a file, whatever else it has. passwordFile has the password in its first line; "": none is needed.
func Read(path, passwordFile string) ([]*x509.Certificate, error) {
	secret, err := Secrets{}.with(passwordFile)
	if err != nil {
		return nil, err
	}
	var p pile
	err = p.read(Source{Path: path}, secret, false)
	if len(p.certs) > 0 {
		return p.certs, nil // a key that does not open is none of its business
	}
	if err == nil {
		err = fmt.Errorf("%s holds %s, but no certificate", path, p.holds())
	}
	return nil, locked(err, "--password-file names a file with it")
}

// with adds the password that is the first line of a file.
func (s Secrets) with(file string) (Secrets, error) {
	if file == "" {
		return s, nil
	}
	var err error
	if s.Key, err = textfile.FirstLine(file); err != nil {
		return s, fmt.Errorf("the password's file cannot be read: %w", err)
	}
	if s.Store == "" {
		s.Store = s.Key
	}
	return s, nil
}
