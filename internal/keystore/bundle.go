// Package keystore reads private keys and certificates in the formats that Kafka's users have: PEM, DER, PKCS#12 and JKS.
// It detects the format from the content. Errors say how to convert what it cannot read, and never quote a secret.
package keystore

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

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/internal/textfile"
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

// Bundle collects the keys and certificates of several sources, in order.
type Bundle struct {
	// Client says that a client reads the files, which it shares with other programs. It accepts JKS, several keys in a
	// store, indented PEM, and keys that are encrypted with triple DES or in OpenSSL's traditional format.
	Client bool
	// SkipInvalid adds a certificate that Go cannot parse to Skipped, instead of refusing its file. Bundles of public CAs
	// contain such certificates.
	SkipInvalid bool

	Skipped []string // descriptions of the certificates that are left out
	Certs   []*x509.Certificate
	Keys    []crypto.Signer
	Format  string // of the last source: PEM, DER, PKCS12 or JKS

	others     []string // descriptions of unusable PEM blocks
	iterations int      // of the current source's key derivations
}

// Read adds a source's contents. If trust is set, only certificates are wanted.
func (p *Bundle) Read(s Source, secret Secrets, trust bool) error {
	b := []byte(unfold(s.Text))
	if s.Path != "" {
		var err error
		if b, err = readFile(s.Path); err != nil {
			return fmt.Errorf("%s %w", s, err)
		}
	}
	if err := p.Decode(b, s, secret, trust); err != nil {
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

// Decode is Read for the content b of a source. The caller prefixes the error with the source.
func (p *Bundle) Decode(b []byte, s Source, secret Secrets, trust bool) error {
	p.Format, p.iterations = "PKCS12", 0
	switch {
	case len(bytes.TrimSpace(b)) == 0:
		return errors.New("is empty")
	case bytes.HasPrefix(b, jksMagic) && p.Client:
		return p.jks(b, secret, trust)
	case bytes.HasPrefix(b, jksMagic), bytes.HasPrefix(b, []byte{0xCE, 0xCE, 0xCE, 0xCE}):
		return fmt.Errorf("is in Java's weak legacy format JKS or JCEKS; convert it: %s", toPKCS12(s))
	case b[0] == 0x30 && isPKCS12(b):
		return p.pkcs12(b, s, secret, trust)
	case b[0] == 0x30:
		return p.der(b, s, secret)
	}
	p.Format = "PEM"
	text, err := textfile.Decode(b)
	if err != nil {
		return fmt.Errorf("is neither PEM nor PKCS#12: %w", err)
	}
	if p.Client {
		text = []byte(unfold(string(text)))
	}
	return p.pem(text, s, secret, trust)
}

// ErrNoPassword reports that a password is missing.
var ErrNoPassword = errors.New("a password is required")

var errStorePassword = errors.New("cannot be decrypted with the given store password")

// der parses a single binary certificate or key, as Windows exports it.
func (p *Bundle) der(b []byte, s Source, secret Secrets) error {
	p.Format = "DER"
	if c, err := x509.ParseCertificate(b); err == nil {
		p.Certs = append(p.Certs, c)
		return nil
	}
	for _, kind := range []string{"PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY"} {
		if key, err := p.parseKey(&pem.Block{Type: kind, Bytes: b}, s, secret.Key); err == nil {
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
}

func (p *Bundle) pem(b []byte, s Source, secret Secrets, trust bool) error {
	found := false
	for rest := b; ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		found = true
		switch {
		case block.Type == "CERTIFICATE" || block.Type == "X509 CERTIFICATE":
			if err := p.addCertificate(block.Bytes); err != nil {
				return err
			}
		case block.Type == "TRUSTED CERTIFICATE":
			if err := p.addOpenSSLCertificate(block.Bytes, trust); err != nil {
				return err
			}
		case unusableBlocks[block.Type] != "":
			p.others = append(p.others, unusableBlocks[block.Type])
		case strings.HasSuffix(block.Type, "PRIVATE KEY") && trust:
			p.others = append(p.others, "a private key")
		case strings.HasSuffix(block.Type, "PRIVATE KEY"):
			key, err := p.parseKey(block, s, secret.Key)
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
func (p *Bundle) add(key any) error {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return fmt.Errorf("has a key that cannot sign (%T): TLS needs RSA, ECDSA or Ed25519", key)
	}
	same := func(k crypto.Signer) bool { return SamePublic(k.Public(), signer.Public()) }
	if !slices.ContainsFunc(p.Keys, same) {
		p.Keys = append(p.Keys, signer)
	}
	return nil
}

// SamePublic reports whether two public keys are equal.
func SamePublic(a, b crypto.PublicKey) bool {
	k, ok := a.(interface{ Equal(crypto.PublicKey) bool })
	return ok && k.Equal(b)
}

// Holds describes the contents for an error message.
func (p *Bundle) Holds() string {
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
	count(len(p.Certs), "a certificate", "certificates")
	count(len(p.Keys), "a private key", "private keys")
	others := slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.others, p.Skipped))))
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

// ShellQuote quotes a path for use in a suggested command.
func ShellQuote(path string) string {
	switch {
	case path == "":
		return "FILE"
	case plain.MatchString(path):
		return path
	}
	return text.SingleQuote(path)
}
