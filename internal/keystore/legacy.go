package keystore

import (
	"bytes"
	"cmp"
	"crypto/cipher"
	"crypto/des"
	"crypto/sha1"
	"crypto/x509"
	"encoding/asn1"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"

	jks "github.com/pavlo-v-chernykh/keystore-go/v4"
)

var jksMagic = []byte{0xFE, 0xED, 0xFE, 0xED}

// jks adds the entries of a JKS file. As in Java, a trust store needs no password, which only protects its integrity, and
// the password of a key defaults to that of the store.
func (p *Bundle) jks(b []byte, secret Secrets, trust bool) error {
	p.Format = "JKS"
	store := jks.New(jks.WithOrderedAliases(), jks.WithCaseExactAliases())
	switch err := store.Load(bytes.NewReader(b), latin1(secret.Store)); {
	case err == nil:
	case !strings.Contains(err.Error(), "invalid digest"): // the library has no error value for it
		return fmt.Errorf("is an invalid JKS file: %w", err)
	case secret.Store != "":
		return errStorePassword
	case !trust:
		return fmt.Errorf("is encrypted: %w", ErrNoPassword)
	}
	for _, alias := range store.Aliases() {
		chain, err := store.GetPrivateKeyEntryCertificateChain(alias)
		if entry, other := store.GetTrustedCertificateEntry(alias); other == nil {
			chain = []jks.Certificate{entry.Certificate}
		} else if trust { // as in trustStore
			chain = chain[:min(len(chain), 1)]
		} else if err == nil {
			if err := p.jksKey(store, alias, cmp.Or(secret.Key, secret.Store)); err != nil {
				return err
			}
		}
		for _, c := range chain {
			parsed, err := x509.ParseCertificate(c.Content)
			if err != nil {
				return fmt.Errorf("has an invalid certificate under the alias %.80q: %w", alias, err)
			}
			p.Certs = append(p.Certs, parsed)
		}
	}
	return nil
}

func (p *Bundle) jksKey(store jks.KeyStore, alias, password string) error {
	entry, err := store.GetPrivateKeyEntry(alias, latin1(password))
	if err != nil {
		return errWrongPassword
	}
	key, err := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
	if err != nil {
		return fmt.Errorf("has an invalid private key: %w", err)
	}
	return p.add(key)
}

// latin1 encodes a password for the JKS library, which widens each byte to a Java char.
func latin1(password string) (b []byte) {
	for _, r := range password {
		b = append(b, byte(r))
	}
	return b
}

// parseTraditional parses a key with a DEK-Info header, as OpenSSL 1 encrypts it.
func (p *Bundle) parseTraditional(b *pem.Block, s Source, password string) (any, error) {
	if password == "" {
		return nil, errEncryptedKey
	}
	//lint:ignore SA1019 The padding oracle for which it is deprecated needs a remote party, and this is the user's own file.
	der, err := x509.DecryptPEMBlock(b, []byte(password))
	if err != nil {
		return nil, errWrongPassword
	}
	key, err := p.parseKey(&pem.Block{Type: b.Type, Bytes: der}, s, "")
	if err != nil {
		return nil, errWrongPassword
	}
	return key, nil
}

var (
	oidTripleDES     = asn1.ObjectIdentifier{1, 2, 840, 113549, 3, 7}
	oidSHA1TripleDES = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 1, 3}
)

const tripleDESKeyBytes = 24

// sha1Encryption returns the encryption that the parameters of PBE-SHA1-3DES describe. Java clients commonly have their
// PEM keys in this form, because Kafka does not read PBES2 on all versions of Java.
func sha1Encryption(parameters []byte) (e encryption, ok bool) {
	var kdf struct {
		Salt   []byte
		Rounds int
	}
	if _, err := asn1.Unmarshal(parameters, &kdf); err != nil {
		return e, false
	}
	return encryption{kdf.Rounds, func(password string) (cipher.Block, []byte, error) {
		const forKey, forIV = 1, 2
		block, err := des.NewTripleDESCipher(deriveSHA1(forKey, password, kdf.Salt, kdf.Rounds, tripleDESKeyBytes))
		return block, deriveSHA1(forIV, password, kdf.Salt, kdf.Rounds, des.BlockSize), err
	}}, true
}

// deriveSHA1 is the key derivation of RFC 7292, appendix B.2, which the PKCS#12 library does not export.
func deriveSHA1(purpose byte, password string, salt []byte, rounds, size int) (out []byte) {
	const v = sha1.BlockSize
	fill := func(b []byte) []byte { return bytes.Repeat(b, v)[:(len(b)+v-1)/v*v] }
	var bmp []byte
	for _, unit := range append(utf16.Encode([]rune(password)), 0) {
		bmp = binary.BigEndian.AppendUint16(bmp, unit)
	}
	input := slices.Concat(fill([]byte{purpose}), fill(salt), fill(bmp))
	for len(out) < size {
		sum := sha1.Sum(input)
		for range rounds - 1 {
			sum = sha1.Sum(sum[:])
		}
		out = append(out, sum[:]...)
		for block := range slices.Chunk(input[v:], v) { // block += the repeated sum + 1, in big-endian order
			carry := 1
			for i := v - 1; i >= 0; i-- {
				carry += int(block[i]) + int(sum[i%len(sum)])
				block[i], carry = byte(carry), carry>>8
			}
		}
	}
	return out[:size]
}
