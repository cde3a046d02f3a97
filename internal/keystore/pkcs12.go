package keystore

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
)

// The structures of PKCS#12 (RFC 7292). The library that writes our own stores hides a bag's attributes, which decide
// what is trusted, and reads only stores with one purpose.
type (
	pfx struct {
		Version int
		Safe    contentInfo
		MAC     macData `asn1:"optional"`
	}
	contentInfo struct {
		Type    asn1.ObjectIdentifier
		Content asn1.RawValue `asn1:"tag:0,explicit"`
	}
	macData struct {
		Digest struct {
			Algorithm pkix.AlgorithmIdentifier
			Sum       []byte
		}
		Salt   []byte
		Rounds int `asn1:"optional,default:1"`
	}
	encryptedData struct {
		Version int
		Content struct {
			Type      asn1.ObjectIdentifier
			Algorithm pkix.AlgorithmIdentifier
			Data      asn1.RawValue `asn1:"tag:0"`
		}
	}
	bag struct {
		Type       asn1.ObjectIdentifier
		Value      asn1.RawValue `asn1:"tag:0,explicit"`
		Attributes []struct {
			Type   asn1.ObjectIdentifier
			Values asn1.RawValue
		} `asn1:"set,optional"`
	}
)

const (
	oidData          = "1.2.840.113549.1.7.1"
	oidEncryptedData = "1.2.840.113549.1.7.6"
	oidPBMAC1        = "1.2.840.113549.1.5.14"

	plainKeyBag     = "1.2.840.113549.1.12.10.1.1"
	encryptedKeyBag = "1.2.840.113549.1.12.10.1.2"
	certificateBag  = "1.2.840.113549.1.12.10.1.3"

	aliasAttribute   = "1.2.840.113549.1.9.20"
	keyIDAttribute   = "1.2.840.113549.1.9.21"
	trustedAttribute = "2.16.840.1.113894.746875.1.1" // Java's mark of a trusted entry
)

// attribute returns the encoded values of an attribute, or nil.
func (b bag) attribute(oid string) []byte {
	for _, a := range b.Attributes {
		if a.Type.String() == oid {
			return a.Values.FullBytes
		}
	}
	return nil
}

// isPKCS12 reports whether BER data begins like a PFX, with version 3.
func isPKCS12(b []byte) bool {
	at := 2
	if len(b) > 1 && b[1] > 0x80 {
		at += int(b[1] & 0x7f)
	}
	return len(b) > at+3 && bytes.Equal(b[at:at+3], []byte{2, 1, 3})
}

// pkcs12 adds the entries of a PKCS#12 file. It ignores secret keys and revocation lists.
func (p *Bundle) pkcs12(b []byte, s Source, secret Secrets, trust bool) error {
	password := newPassword(secret.Store)
	bags, err := p.openPKCS12(b, &password)
	if err != nil {
		return storeError(err, s, secret)
	}
	certs := ofType(bags, certificateBag)
	if trust {
		if certs, err = trustedBags(bags, s); err != nil {
			return err
		}
	}
	for _, c := range certs {
		var value struct {
			Type asn1.ObjectIdentifier
			DER  []byte `asn1:"tag:0,explicit"`
		}
		if _, err := asn1.Unmarshal(c.Value.Bytes, &value); err != nil {
			return storeError(err, s, secret)
		}
		if err := p.addCertificate(value.DER); err != nil {
			return err
		}
	}
	if trust {
		return nil
	}
	keys := ofType(bags, plainKeyBag, encryptedKeyBag)
	if len(keys) > 1 && !p.Client {
		return fmt.Errorf("holds more than one private key; list the aliases with `keytool -list -keystore %[1]s`, and copy "+
			"the right one to a new store: keytool -importkeystore -srckeystore %[1]s -srcalias ALIAS -destkeystore broker.p12",
			ShellQuote(s.Path))
	}
	for _, k := range keys {
		key, err := p.bagKey(k, password)
		if errors.Is(err, errDecryption) && secret.Key != "" {
			key, err = p.bagKey(k, newPassword(secret.Key))
		}
		switch {
		case errors.Is(err, errDecryption) && cmp.Or(secret.Store, secret.Key) != "":
			return errWrongPassword
		case err != nil:
			return storeError(err, s, secret)
		}
		if err := p.add(key); err != nil {
			return err
		}
	}
	return nil
}

func ofType(bags []bag, types ...string) []bag {
	return slices.DeleteFunc(slices.Clone(bags), func(b bag) bool { return !slices.Contains(types, b.Type.String()) })
}

// trustedBags returns what Java trusts: the trusted entries, and the first certificate of each key entry. The rest of that
// entry's chain is not trusted, or every peer with a certificate from the same issuer would be.
func trustedBags(bags []bag, s Source) (trusted []bag, err error) {
	// Java pairs a key with the first certificate that has its ID and alias, or else with the last that has one of them.
	type link struct{ id, alias string }
	linkOf := func(b bag) link {
		return link{string(b.attribute(keyIDAttribute)), string(b.attribute(aliasAttribute))}
	}
	byBoth, byOne := map[link]bag{}, map[link]bag{}
	for _, c := range ofType(bags, certificateBag) {
		if c.attribute(trustedAttribute) != nil {
			trusted = append(trusted, c)
			continue
		}
		l := linkOf(c)
		if _, seen := byBoth[l]; !seen && l.id != "" && l.alias != "" {
			byBoth[l] = c
		}
		byOne[link{id: l.id}], byOne[link{alias: l.alias}] = c, c
	}
	delete(byOne, link{})
	for _, key := range ofType(bags, encryptedKeyBag) { // Java ignores a key that is not encrypted
		l := linkOf(key)
		c, ok := byBoth[l]
		if !ok {
			c, ok = byOne[link{id: l.id}]
		}
		if !ok {
			c, ok = byOne[link{alias: l.alias}]
		}
		if !ok {
			return nil, errors.New("has a private key without its certificate; use a trust store that holds only certificates")
		}
		trusted = append(trusted, c)
	}
	if trusted == nil {
		return nil, fmt.Errorf("marks no certificate as trusted, so Java would not trust any either; extract them: "+
			"openssl pkcs12 -in %s -nokeys -out ca.pem", ShellQuote(s.Path))
	}
	return trusted, nil
}

func (p *Bundle) bagKey(b bag, password password) (any, error) {
	der := b.Value.Bytes
	if b.Type.String() == encryptedKeyBag {
		var key encryptedKey
		_, err := asn1.Unmarshal(der, &key)
		if err != nil {
			return nil, err
		}
		if der, err = p.decrypt(key.Algorithm, key.Data, password, true); err != nil {
			return nil, err
		}
	}
	return x509.ParsePKCS8PrivateKey(der)
}

// openPKCS12 checks a file's MAC, and returns its bags. As in Java, the MAC is optional, and without a password it is not
// checked: Java's cacerts has neither a MAC nor encryption.
func (p *Bundle) openPKCS12(b []byte, password *password) (bags []bag, err error) {
	var file pfx
	var safe []byte
	var contents []contentInfo
	// A MAC that does not parse would pass for an absent one, so the elements are counted.
	var elements []asn1.RawValue
	if _, err := unmarshalBER(b, &elements); err != nil {
		return nil, err
	}
	if _, err := unmarshalBER(b, &file); err != nil {
		return nil, err
	}
	if _, err := asn1.Unmarshal(file.Safe.Content.Bytes, &safe); err != nil {
		return nil, err
	}
	if len(elements) > 2 {
		err := p.checkMAC(file.MAC, safe, *password)
		if errors.Is(err, errDecryption) && password.text == "" {
			// Programs encode the empty password with or without its terminator.
			err = nil
			if p.checkMAC(file.MAC, safe, noPassword) == nil {
				*password = noPassword
			}
		}
		if err != nil {
			return nil, err
		}
	}
	if _, err := unmarshalBER(safe, &contents); err != nil {
		return nil, err
	}
	for _, c := range contents {
		var plain []byte
		switch c.Type.String() {
		case oidData:
			_, err = asn1.Unmarshal(c.Content.Bytes, &plain)
		case oidEncryptedData:
			plain, err = p.decryptContent(c, *password)
		default:
			err = errAlgorithm
		}
		var more []bag
		if err == nil {
			_, err = unmarshalBER(plain, &more)
		}
		if err != nil {
			return nil, err
		}
		bags = append(bags, more...)
	}
	return bags, nil
}

func (p *Bundle) decryptContent(c contentInfo, password password) ([]byte, error) {
	var e encryptedData
	if _, err := asn1.Unmarshal(c.Content.Bytes, &e); err != nil {
		return nil, err
	}
	data, err := implicitOctets(e.Content.Data)
	if err != nil {
		return nil, err
	}
	return p.decrypt(e.Content.Algorithm, data, password, true)
}

func (p *Bundle) checkMAC(m macData, content []byte, password password) error {
	h := digests[m.Digest.Algorithm.Algorithm.String()]
	var key []byte
	if m.Digest.Algorithm.Algorithm.String() == oidPBMAC1 { // RFC 9579
		kdf, mac, err := p.parsePBKDF2(m.Digest.Algorithm.Parameters.FullBytes)
		if err != nil {
			return err
		}
		if h = hmacs[mac.Algorithm.String()]; h == nil || kdf.KeyLength < 20 || kdf.KeyLength > 64 {
			return errAlgorithm
		}
		if key, err = pbkdf2.Key(hmacs[kdf.Hash.Algorithm.String()], password.text, kdf.Salt, kdf.Rounds, kdf.KeyLength); err != nil {
			return err
		}
	} else if h == nil {
		return errAlgorithm
	} else if err := p.spend(m.Rounds); err != nil {
		return err
	} else {
		key = derive(h, forMAC, password, m.Salt, m.Rounds, h().Size())
	}
	mac := hmac.New(h, key)
	mac.Write(content)
	if !hmac.Equal(mac.Sum(nil), m.Digest.Sum) {
		return errDecryption
	}
	return nil
}

func storeError(err error, s Source, secret Secrets) error {
	switch {
	case errors.Is(err, errDecryption) && secret.Store == "":
		return fmt.Errorf("is encrypted: %w", ErrNoPassword)
	case errors.Is(err, errDecryption):
		return errStorePassword
	case errors.Is(err, errIterations):
		return err
	}
	return fmt.Errorf("is an invalid or unsupported PKCS#12 file (%w); if Java reads it, convert it: %s", err, toPKCS12(s))
}

func toPKCS12(s Source) string {
	return fmt.Sprintf("keytool -importkeystore -srckeystore %[1]s -destkeystore %[1]s.p12 -deststoretype PKCS12", ShellQuote(s.Path))
}
