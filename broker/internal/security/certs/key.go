package certs

import (
	"crypto/aes"
	"crypto/cipher"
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
func parseKey(b *pem.Block, s Source, password string) (any, error) {
	var key any
	var err error
	switch {
	case b.Headers["DEK-Info"] != "":
		return nil, fmt.Errorf("has a key with OpenSSL's weak legacy encryption; convert it: openssl pkcs8 -topk8 -in %s -out %s",
			shellQuote(s.Path), shellQuote(s.Path+".pkcs8"))
	case b.Type == "PRIVATE KEY":
		key, err = x509.ParsePKCS8PrivateKey(b.Bytes)
	case b.Type == "RSA PRIVATE KEY":
		key, err = x509.ParsePKCS1PrivateKey(b.Bytes)
	case b.Type == "EC PRIVATE KEY":
		key, err = x509.ParseECPrivateKey(b.Bytes)
	case b.Type == "ENCRYPTED PRIVATE KEY":
		plain, err := decrypt(b.Bytes, s, password)
		if err != nil {
			return nil, err
		}
		if key, err = x509.ParsePKCS8PrivateKey(plain); err != nil {
			return nil, errWrongPassword // a wrong password yields valid padding once in 256 times
		}
		return key, nil
	default:
		return nil, fmt.Errorf("has an unsupported %s; convert it: openssl pkcs8 -topk8 -nocrypt -in %s -out %s", b.Type,
			shellQuote(s.Path), shellQuote(s.Path+".pkcs8"))
	}
	if err != nil {
		return nil, fmt.Errorf("has an invalid private key: %w", err)
	}
	return key, nil
}

var errWrongPassword = errors.New("has a private key that cannot be decrypted with the given password")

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

// decrypt decrypts a PKCS#8 key that is protected by PBKDF2 and AES-CBC, as OpenSSL 3 and keytool write it.
func decrypt(der []byte, s Source, password string) ([]byte, error) {
	other := fmt.Errorf("has a private key with unsupported encryption (scrypt, DES or RC2); convert it: openssl pkcs8 -topk8 -v2 aes-256-cbc -in %s -out %s",
		shellQuote(s.Path), shellQuote(s.Path+".pkcs8"))
	var key encryptedKey
	var scheme pbes2
	var kdf kdf2
	var iv []byte
	if _, err := asn1.Unmarshal(der, &key); err != nil {
		return nil, fmt.Errorf("has an invalid private key: %w", err)
	}
	if !key.Algorithm.Algorithm.Equal(oidPBES2) {
		return nil, other
	}
	if _, err := asn1.Unmarshal(key.Algorithm.Parameters.FullBytes, &scheme); err != nil || !scheme.Derivation.Algorithm.Equal(oidPBKDF2) {
		return nil, other
	}
	if _, err := asn1.Unmarshal(scheme.Derivation.Parameters.FullBytes, &kdf); err != nil {
		return nil, other
	}
	name := ""
	if kdf.Hash.Algorithm != nil {
		name = kdf.Hash.Algorithm.String()
	}
	h, size := hashes[name], ciphers[scheme.Cipher.Algorithm.String()]
	if _, err := asn1.Unmarshal(scheme.Cipher.Parameters.FullBytes, &iv); err != nil || h == nil || size == 0 || len(iv) != aes.BlockSize {
		return nil, other
	}
	switch {
	case password == "":
		return nil, fmt.Errorf("has an encrypted private key: %w", errNoPassword)
	case kdf.Rounds < 1 || kdf.Rounds > maxIterations:
		return nil, fmt.Errorf("has a private key that needs %d PBKDF2 iterations; the limit is %d", kdf.Rounds, maxIterations)
	case len(key.Data) == 0 || len(key.Data)%aes.BlockSize != 0:
		return nil, errors.New("has a truncated encrypted private key")
	}
	secret, err := pbkdf2.Key(h, password, kdf.Salt, kdf.Rounds, size)
	if err != nil {
		return nil, fmt.Errorf("has a private key that cannot be decrypted: %w", err)
	}
	block, err := aes.NewCipher(secret)
	if err != nil {
		return nil, err
	}
	plain := make([]byte, len(key.Data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, key.Data)
	pad := int(plain[len(plain)-1])
	if pad < 1 || pad > aes.BlockSize {
		return nil, errWrongPassword
	}
	return plain[:len(plain)-pad], nil
}
