package keystore

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
)

// parseKey parses a private key. The caller prefixes the error with the file name.
func (p *Bundle) parseKey(b *pem.Block, s Source, password string) (any, error) {
	var key any
	var err error
	switch {
	case b.Headers["DEK-Info"] != "" && p.Client:
		return p.parseTraditional(b, s, password)
	case b.Headers["DEK-Info"] != "":
		return nil, fmt.Errorf("has a key with OpenSSL's weak legacy encryption; convert it: openssl pkcs8 -topk8 -in %s -out %s",
			ShellQuote(s.Path), ShellQuote(s.Path+".pkcs8"))
	case b.Type == "PRIVATE KEY":
		key, err = x509.ParsePKCS8PrivateKey(b.Bytes)
	case b.Type == "RSA PRIVATE KEY":
		key, err = x509.ParsePKCS1PrivateKey(b.Bytes)
	case b.Type == "EC PRIVATE KEY":
		key, err = x509.ParseECPrivateKey(b.Bytes)
	case b.Type == "ENCRYPTED PRIVATE KEY":
		return p.parseEncrypted(b.Bytes, s, password)
	default:
		return nil, fmt.Errorf("has an unsupported %s; convert it: openssl pkcs8 -topk8 -nocrypt -in %s -out %s", b.Type,
			ShellQuote(s.Path), ShellQuote(s.Path+".pkcs8"))
	}
	if err != nil {
		return nil, fmt.Errorf("has an invalid private key: %w", err)
	}
	return key, nil
}

var (
	errWrongPassword = errors.New("has a private key that cannot be decrypted with the given password")
	errEncryptedKey  = fmt.Errorf("has an encrypted private key: %w", ErrNoPassword)
)

// parseEncrypted parses an encrypted PKCS#8 key.
func (p *Bundle) parseEncrypted(der []byte, s Source, password string) (any, error) {
	var e encryptedKey
	var key any
	_, err := asn1.Unmarshal(der, &e)
	if err == nil {
		der, err = p.decrypt(e.Algorithm, e.Data, newPassword(password), p.Client)
	}
	if err == nil {
		key, err = x509.ParsePKCS8PrivateKey(der)
	}
	switch {
	case err == nil, errors.Is(err, errIterations):
		return key, err
	case errors.Is(err, errAlgorithm):
		return nil, fmt.Errorf("has a private key with unsupported encryption, such as scrypt or DES; convert it: "+
			"openssl pkcs8 -topk8 -v2 aes-256-cbc -in %s -out %s", ShellQuote(s.Path), ShellQuote(s.Path+".pkcs8"))
	case errors.Is(err, errDecryption) && password == "":
		return nil, errEncryptedKey
	case errors.Is(err, errDecryption):
		return nil, errWrongPassword
	}
	return nil, fmt.Errorf("has an invalid private key: %w", err)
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
