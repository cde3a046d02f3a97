package keystore

import (
	"bytes"
	"cmp"
	"crypto/sha1"
	"crypto/subtle"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
)

var jksMagic = []byte{0xFE, 0xED, 0xFE, 0xED}

// jksReader reads big-endian fields. After the end of the data, it returns zero values.
type jksReader struct {
	rest      []byte
	truncated bool
}

func (r *jksReader) take(n uint64) (b []byte) {
	if n > uint64(len(r.rest)) {
		r.rest, r.truncated = nil, true
		return nil
	}
	b, r.rest = r.rest[:n], r.rest[n:]
	return b
}

func (r *jksReader) number(size uint64) (n uint64) {
	for _, b := range r.take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

// field reads data that follows its length, which has the given size.
func (r *jksReader) field(size uint64) []byte { return r.take(r.number(size)) }

// jks adds the entries of a JKS file. As in Java, a trust store needs no password, which only protects its integrity, and
// the password of a key defaults to that of the store.
func (p *Bundle) jks(b []byte, secret Secrets, trust bool) error {
	const version, keyEntry, trustedEntry = 2, 1, 2
	p.Format = "JKS"
	r := jksReader{rest: b[len(jksMagic):]}
	if r.number(4) != version {
		return errors.New("is an invalid JKS file: its version is not supported")
	}
	var certs, keys [][]byte
	for entries := r.number(4); entries > 0 && !r.truncated; entries-- {
		kind, chain := r.number(4), uint64(1)
		r.field(2) // the alias
		r.take(8)  // the date
		if kind == keyEntry {
			keys = append(keys, r.field(4))
			chain = r.number(4)
		} else if kind != trustedEntry && !r.truncated {
			return errors.New("is an invalid JKS file: it has an unknown kind of entry")
		}
		for i := uint64(0); i < chain && !r.truncated; i++ {
			r.field(2)                             // the type, X.509
			if c := r.field(4); i == 0 || !trust { // as in trustedBags
				certs = append(certs, c)
			}
		}
	}
	want := sha1.Sum(slices.Concat(utf16BE(secret.Store), []byte("Mighty Aphrodite"), b[:len(b)-len(r.rest)]))
	switch sum := r.take(sha1.Size); {
	case r.truncated:
		return errors.New("is an invalid JKS file: it is truncated")
	case bytes.Equal(sum, want[:]):
	case secret.Store != "":
		return errStorePassword
	case !trust:
		return fmt.Errorf("is encrypted: %w", ErrNoPassword)
	}
	for _, c := range certs {
		if err := p.addCertificate(c); err != nil {
			return err
		}
	}
	if trust {
		return nil
	}
	for _, key := range keys {
		if err := p.jksKey(key, utf16BE(cmp.Or(secret.Key, secret.Store))); err != nil {
			return err
		}
	}
	return nil
}

// jksKey adds a key. Its data is a salt, the key XORed with a chain of digests that starts at the salt, and a checksum.
func (p *Bundle) jksKey(der, password []byte) error {
	var e encryptedKey
	if _, err := asn1.Unmarshal(der, &e); err != nil || len(e.Data) < 2*sha1.Size {
		return errors.New("has an invalid private key")
	}
	end := len(e.Data) - sha1.Size
	sum, plain := [sha1.Size]byte(e.Data), slices.Clone(e.Data[sha1.Size:end])
	for block := range slices.Chunk(plain, sha1.Size) {
		sum = sha1.Sum(slices.Concat(password, sum[:]))
		subtle.XORBytes(block, block, sum[:])
	}
	if sha1.Sum(slices.Concat(password, plain)) != [sha1.Size]byte(e.Data[end:]) {
		return errWrongPassword
	}
	key, err := x509.ParsePKCS8PrivateKey(plain)
	if err != nil {
		return fmt.Errorf("has an invalid private key: %w", err)
	}
	return p.add(key)
}
