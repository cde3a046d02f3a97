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
	Text string // a setting's inline value; used if Path is empty
}

func (s Source) String() string {
	if s.Path != "" {
		return s.Path
	}
	return "the inline PEM in the settings"
}

// Secrets are the passwords of a key store and a private key.
type Secrets struct{ Store, Key string }

// maxFileBytes bounds a file's size; a larger one must be the wrong file.
const maxFileBytes = 16 << 20

// bundle collects the keys and certificates of several sources, in order.
type bundle struct {
	certs  []*x509.Certificate
	keys   []crypto.Signer
	others []string // descriptions of unusable PEM blocks
	format string   // of the last source: PEM or PKCS12
}

// read adds a source's contents. If trust is set, only certificates are wanted.
func (p *bundle) read(s Source, secret Secrets, trust bool) error {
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

// readFile reads a key or certificate file. The caller prefixes the error with the file name.
func readFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, withoutPath(err)
	case info.IsDir():
		return nil, errors.New("is a directory; name a file in it")
	case info.Size() > maxFileBytes:
		return nil, fmt.Errorf("is too large for a certificate file (%d bytes)", info.Size())
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, withoutPath(err)
	}
	return b, nil
}

// withoutPath strips the path from a system error.
func withoutPath(err error) error {
	if e := (*fs.PathError)(nil); errors.As(err, &e) {
		err = e.Err
	}
	return fmt.Errorf("cannot be read: %w", err)
}

func (p *bundle) bytes(b []byte, s Source, secret Secrets, trust bool) error {
	p.format = "PKCS12"
	switch {
	case len(bytes.TrimSpace(b)) == 0:
		return errors.New("is empty")
	case bytes.HasPrefix(b, []byte{0xFE, 0xED, 0xFE, 0xED}), bytes.HasPrefix(b, []byte{0xCE, 0xCE, 0xCE, 0xCE}):
		return fmt.Errorf("is in Java's weak legacy format JKS or JCEKS; convert it: "+
			"keytool -importkeystore -srckeystore %s -destkeystore %s.p12 -deststoretype PKCS12", shellQuote(s.Path), shellQuote(s.Path))
	case b[0] == 0x30 && isPKCS12(b) && tooManyIterations(b):
		return fmt.Errorf("exceeds the limit of %d key derivation iterations", maxIterations)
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

// isPKCS12 reports whether DER data begins like a PFX, with version 3.
func isPKCS12(b []byte) bool {
	at := 2
	if len(b) > 1 && b[1] > 0x80 {
		at += int(b[1] & 0x7f)
	}
	return len(b) > at+3 && bytes.Equal(b[at:at+3], []byte{2, 1, 3})
}

func (p *bundle) keyStore(b []byte, s Source, secret Secrets) error {
	key, leaf, chain, err := pkcs12.DecodeChain(b, secret.Store)
	if err != nil {
		if certs, other := pkcs12.DecodeTrustStore(b, secret.Store); other == nil {
			p.certs = append(p.certs, certs...)
			return nil // no key: assemble reports that after all sources are read
		}
		if strings.Contains(err.Error(), "exactly one key bag") { // the library has no error value for it
			return fmt.Errorf("holds more than one private key; list the aliases with `keytool -list -keystore %[1]s`, and copy "+
				"the broker's to a new store: keytool -importkeystore -srckeystore %[1]s -srcalias ALIAS -destkeystore broker.p12",
				shellQuote(s.Path))
		}
		return storeError(err, secret)
	}
	p.certs = append(append(p.certs, leaf), chain...)
	return p.add(key)
}

func (p *bundle) trustStore(b []byte, s Source, secret Secrets) error {
	certs, err := pkcs12.DecodeTrustStore(b, secret.Store)
	if err == nil {
		p.certs = append(p.certs, certs...)
		return nil
	}
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return storeError(err, secret)
	}
	if _, leaf, chain, other := pkcs12.DecodeChain(b, secret.Store); other == nil { // a key store: trust its chain
		p.certs = append(append(p.certs, chain...), leaf)
		return nil
	}
	return fmt.Errorf("marks no certificate as trusted (%w), so Java would not trust any either; extract them: openssl pkcs12 -in %s -nokeys -out ca.pem",
		err, shellQuote(s.Path))
}

// errNoPassword reports that a password is missing.
var errNoPassword = errors.New("a password is required")

// withPasswordHint tells the user where to supply a missing password.
func withPasswordHint(err error, where string) error {
	if errors.Is(err, errNoPassword) {
		return fmt.Errorf("%w: %s", err, where)
	}
	return err
}

func storeError(err error, secret Secrets) error {
	switch {
	case errors.Is(err, pkcs12.ErrIncorrectPassword) && secret.Store == "":
		return fmt.Errorf("is encrypted: %w", errNoPassword)
	case errors.Is(err, pkcs12.ErrIncorrectPassword):
		return errors.New("cannot be decrypted with the given store password")
	}
	return fmt.Errorf("is an invalid or unsupported PKCS#12 file: %w", err)
}

// der parses a single binary certificate or key, as Windows exports it.
func (p *bundle) der(b []byte, s Source, secret Secrets) error {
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
	return errors.New("holds neither a certificate nor a supported private key; convert it to PEM")
}

// unusableBlocks describes PEM block types that users supply by mistake.
var unusableBlocks = map[string]string{
	"CERTIFICATE REQUEST": "a certificate request", "NEW CERTIFICATE REQUEST": "a certificate request",
	"PUBLIC KEY": "a public key", "RSA PUBLIC KEY": "a public key",
	"OPENSSH PRIVATE KEY": "an SSH key", "PKCS7": "a PKCS#7 bundle", "X509 CRL": "a revocation list",
	"TRUSTED CERTIFICATE": "a certificate in OpenSSL's own format",
}

func (p *bundle) pem(b []byte, s Source, secret Secrets) error {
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
				return fmt.Errorf("has an invalid certificate: %w", err)
			}
			p.certs = append(p.certs, c)
		case unusableBlocks[block.Type] != "":
			p.others = append(p.others, unusableBlocks[block.Type])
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

// add adds a parsed private key, ignoring duplicates.
func (p *bundle) add(key any) error {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return fmt.Errorf("has a key that cannot sign (%T): TLS needs RSA, ECDSA or Ed25519", key)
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

// holds describes the contents for an error message.
func (p *bundle) holds() string {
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

// unfold restores the line breaks of inline PEM. Java properties files join continued lines, and Kafka ignores the
// whitespace.
func unfold(text string) string {
	return folded.ReplaceAllStringFunc(text, func(s string) string {
		m := folded.FindStringSubmatch(s)
		if strings.Contains(m[2], ":") { // PEM headers need their line breaks
			return s
		}
		return "\n" + m[1] + "\n" + strings.Join(strings.Fields(m[2]), "\n") + "\n" + m[3] + "\n"
	})
}

var plain = regexp.MustCompile(`^[A-Za-z0-9_./:=+,@%-]+$`)

// shellQuote quotes a path for use in a suggested command.
func shellQuote(path string) string {
	switch {
	case path == "":
		return "FILE"
	case plain.MatchString(path):
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}

// Read returns all certificates in a file. The first line of the optional passwordFile is the password.
func Read(path, passwordFile string) ([]*x509.Certificate, error) {
	secret, err := Secrets{}.with(passwordFile)
	if err != nil {
		return nil, err
	}
	var p bundle
	err = p.read(Source{Path: path}, secret, false)
	if len(p.certs) > 0 {
		return p.certs, nil // an undecryptable key does not matter here
	}
	if err == nil {
		err = fmt.Errorf("%s holds %s, but no certificate", path, p.holds())
	}
	return nil, withPasswordHint(err, "use --password-file")
}

// with adds the password from the first line of a file.
func (s Secrets) with(file string) (Secrets, error) {
	if file == "" {
		return s, nil
	}
	var err error
	if s.Key, err = textfile.FirstLine(file); err != nil {
		return s, fmt.Errorf("cannot read the password file: %w", err)
	}
	if s.Store == "" {
		s.Store = s.Key
	}
	return s, nil
}
