package keystore

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"hash"
)

// parseKey parses a private key. The caller prefixes the error with the file name.
func (p *Bundle) parseKey(b *pem.Block, s Source, password string) (any, error) {
	var key any
	var err error
	switch {
	case b.Headers["DEK-Info"] != "" && p.Legacy:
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
		plain, err := p.decrypt(b.Bytes, s, password)
		if err != nil {
			return nil, err
		}
		if key, err = x509.ParsePKCS8PrivateKey(plain); err != nil {
			return nil, errWrongPassword // a wrong password yields valid padding once in 256 times
		}
		return key, nil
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

// maxIterations bounds the key derivation work that a file can demand. OpenSSL uses 2,048; hardened files use some
// 100,000.
const maxIterations = 10_000_000

// The PKCS#8 structures of an encrypted key (RFC 5958, RFC 8018).
type (
	encryptedKey struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
	pbes2 struct{ Derivation, Cipher pkix.AlgorithmIdentifier }
	kdf2  struct {
		Salt      []byte
		Rounds    int
		KeyLength int                      `asn1:"optional"`
		Hash      pkix.AlgorithmIdentifier `asn1:"optional"`
	}
)

var (
	oidPBES2  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 13}
	oidPBKDF2 = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}

	hashes = map[string]func() hash.Hash{ // the HMAC's hash, by OID
		"": sha1.New, "1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.8": sha256.New224, "1.2.840.113549.2.9": sha256.New,
		"1.2.840.113549.2.10": sha512.New384, "1.2.840.113549.2.11": sha512.New,
	}
	// AES-CBC key sizes, by OID
	ciphers = map[string]int{"2.16.840.1.101.3.4.1.2": 16, "2.16.840.1.101.3.4.1.22": 24, "2.16.840.1.101.3.4.1.42": 32}
)

// encryption is how a key is encrypted: a block cipher in CBC mode, with a key that is derived from the password.
type encryption struct {
	rounds int
	derive func(password string) (block cipher.Block, iv []byte, err error)
}

// pbkdf2Encryption returns the encryption that the parameters of PBES2 describe, as OpenSSL 3 and keytool write them.
func (p *Bundle) pbkdf2Encryption(parameters []byte) (e encryption, ok bool) {
	var scheme pbes2
	var kdf kdf2
	var iv []byte
	if _, err := asn1.Unmarshal(parameters, &scheme); err != nil || !scheme.Derivation.Algorithm.Equal(oidPBKDF2) {
		return e, false
	}
	if _, err := asn1.Unmarshal(scheme.Derivation.Parameters.FullBytes, &kdf); err != nil {
		return e, false
	}
	name := ""
	if kdf.Hash.Algorithm != nil {
		name = kdf.Hash.Algorithm.String()
	}
	h, size, newCipher, blockSize := hashes[name], ciphers[scheme.Cipher.Algorithm.String()], aes.NewCipher, aes.BlockSize
	if p.Legacy && scheme.Cipher.Algorithm.Equal(oidTripleDES) {
		size, newCipher, blockSize = tripleDESKeyBytes, des.NewTripleDESCipher, des.BlockSize
	}
	if _, err := asn1.Unmarshal(scheme.Cipher.Parameters.FullBytes, &iv); err != nil || h == nil || size == 0 || len(iv) != blockSize {
		return e, false
	}
	return encryption{kdf.Rounds, func(password string) (cipher.Block, []byte, error) {
		secret, err := pbkdf2.Key(h, password, kdf.Salt, kdf.Rounds, size)
		if err != nil {
			return nil, nil, err
		}
		block, err := newCipher(secret)
		return block, iv, err
	}}, true
}

// decrypt decrypts a PKCS#8 key.
func (p *Bundle) decrypt(der []byte, s Source, password string) ([]byte, error) {
	var key encryptedKey
	if _, err := asn1.Unmarshal(der, &key); err != nil {
		return nil, fmt.Errorf("has an invalid private key: %w", err)
	}
	var e encryption
	supported := false
	switch a := key.Algorithm; {
	case a.Algorithm.Equal(oidPBES2):
		e, supported = p.pbkdf2Encryption(a.Parameters.FullBytes)
	case a.Algorithm.Equal(oidSHA1TripleDES) && p.Legacy:
		e, supported = sha1Encryption(a.Parameters.FullBytes)
	}
	switch {
	case !supported:
		return nil, fmt.Errorf("has a private key with unsupported encryption (scrypt, DES or RC2); convert it: "+
			"openssl pkcs8 -topk8 -v2 aes-256-cbc -in %s -out %s", ShellQuote(s.Path), ShellQuote(s.Path+".pkcs8"))
	case password == "":
		return nil, errEncryptedKey
	case e.rounds < 1 || e.rounds > maxIterations:
		return nil, fmt.Errorf("has a private key that needs %d PBKDF2 iterations; the limit is %d", e.rounds, maxIterations)
	}
	block, iv, err := e.derive(password)
	if err != nil {
		return nil, fmt.Errorf("has a private key that cannot be decrypted: %w", err)
	}
	if len(key.Data) == 0 || len(key.Data)%block.BlockSize() != 0 {
		return nil, errors.New("has a truncated encrypted private key")
	}
	plain := make([]byte, len(key.Data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, key.Data)
	pad := int(plain[len(plain)-1])
	if pad < 1 || pad > block.BlockSize() {
		return nil, errWrongPassword
	}
	return plain[:len(plain)-pad], nil
}
