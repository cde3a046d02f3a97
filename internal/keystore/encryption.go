package keystore

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"slices"
	"unicode/utf16"
)

// The structures of password-based encryption (RFC 5958, RFC 8018).
type (
	encryptedKey struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
	kdf2 struct {
		Salt      []byte
		Rounds    int
		KeyLength int                      `asn1:"optional"`
		Hash      pkix.AlgorithmIdentifier `asn1:"optional"`
	}
)

// blockCipher is a cipher in CBC mode.
type blockCipher struct {
	create              func(key []byte) (cipher.Block, error)
	keyBytes, blockSize int
}

const (
	oidPBES2  = "1.2.840.113549.1.5.13"
	oidPBKDF2 = "1.2.840.113549.1.5.12"
)

// The algorithms, by OID.
var (
	hmacs = map[string]func() hash.Hash{
		"": sha1.New, "1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.8": sha256.New224, "1.2.840.113549.2.9": sha256.New,
		"1.2.840.113549.2.10": sha512.New384, "1.2.840.113549.2.11": sha512.New,
		"1.2.840.113549.2.12": sha512.New512_224, "1.2.840.113549.2.13": sha512.New512_256,
	}
	digests = map[string]func() hash.Hash{
		"1.3.14.3.2.26": sha1.New, "2.16.840.1.101.3.4.2.1": sha256.New, "2.16.840.1.101.3.4.2.2": sha512.New384,
		"2.16.840.1.101.3.4.2.3": sha512.New, "2.16.840.1.101.3.4.2.4": sha256.New224,
		"2.16.840.1.101.3.4.2.5": sha512.New512_224, "2.16.840.1.101.3.4.2.6": sha512.New512_256,
	}
	pbes2Ciphers = map[string]blockCipher{
		"2.16.840.1.101.3.4.1.2": {aes.NewCipher, 16, aes.BlockSize}, "2.16.840.1.101.3.4.1.22": {aes.NewCipher, 24, aes.BlockSize},
		"2.16.840.1.101.3.4.1.42": {aes.NewCipher, 32, aes.BlockSize}, "1.2.840.113549.3.7": {des.NewTripleDESCipher, 24, des.BlockSize},
	}
	// Java 8 and OpenSSL 1 write stores with these. Java clients also have their PEM keys in the first form, because Kafka
	// does not read PBES2 on all versions of Java.
	pkcs12Ciphers = map[string]blockCipher{
		"1.2.840.113549.1.12.1.3": {des.NewTripleDESCipher, 24, des.BlockSize},
		"1.2.840.113549.1.12.1.5": {newRC2, 16, rc2BlockSize}, "1.2.840.113549.1.12.1.6": {newRC2, 5, rc2BlockSize},
	}
)

// maxIterations bounds the work of one key derivation, and maxFileIterations that of a file. OpenSSL uses 2,048;
// hardened files use some 100,000.
const (
	maxIterations     = 10_000_000
	maxFileIterations = 4 * maxIterations
)

var (
	errAlgorithm  = errors.New("its algorithm is not supported")
	errDecryption = errors.New("wrong password")
	errIterations = fmt.Errorf("exceeds the limit of %d key derivation iterations", maxIterations)
)

// spend charges a key derivation to the file's budget.
func (p *Bundle) spend(rounds int) error {
	if rounds < 1 || rounds > min(maxIterations, maxFileIterations-p.iterations) {
		return errIterations
	}
	p.iterations += rounds
	return nil
}

// password is a password in the encodings of PBKDF2 and of PKCS#12.
type password struct {
	text string
	bmp  []byte
}

var noPassword password

func newPassword(text string) password { return password{text, append(utf16BE(text), 0, 0)} }

func utf16BE(text string) (b []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		b = binary.BigEndian.AppendUint16(b, unit)
	}
	return b
}

// parsePBKDF2 parses the parameters of PBES2 or PBMAC1, and charges the derivation. scheme is the cipher or the MAC.
func (p *Bundle) parsePBKDF2(parameters []byte) (kdf kdf2, scheme pkix.AlgorithmIdentifier, err error) {
	var both struct{ Derivation, Scheme pkix.AlgorithmIdentifier }
	if _, err := asn1.Unmarshal(parameters, &both); err != nil || both.Derivation.Algorithm.String() != oidPBKDF2 {
		return kdf, scheme, errAlgorithm
	}
	if _, err := asn1.Unmarshal(both.Derivation.Parameters.FullBytes, &kdf); err != nil || hmacs[kdf.Hash.Algorithm.String()] == nil {
		return kdf, scheme, errAlgorithm
	}
	return kdf, both.Scheme, p.spend(kdf.Rounds)
}

// deriveCipher returns the cipher that an algorithm derives from a password. Without weak, it accepts only AES.
func (p *Bundle) deriveCipher(a pkix.AlgorithmIdentifier, password password, weak bool) (block cipher.Block, iv []byte, err error) {
	if a.Algorithm.String() == oidPBES2 {
		kdf, scheme, err := p.parsePBKDF2(a.Parameters.FullBytes)
		if err != nil {
			return nil, nil, err
		}
		c, ok := pbes2Ciphers[scheme.Algorithm.String()]
		if iv = scheme.Parameters.Bytes; !ok || len(iv) != c.blockSize || !weak && c.blockSize != aes.BlockSize {
			return nil, nil, errAlgorithm
		}
		key, err := pbkdf2.Key(hmacs[kdf.Hash.Algorithm.String()], password.text, kdf.Salt, kdf.Rounds, c.keyBytes)
		if err != nil {
			return nil, nil, err
		}
		block, err = c.create(key)
		return block, iv, err
	}
	var kdf struct {
		Salt   []byte
		Rounds int
	}
	c, ok := pkcs12Ciphers[a.Algorithm.String()]
	if _, err := asn1.Unmarshal(a.Parameters.FullBytes, &kdf); err != nil || !ok || !weak {
		return nil, nil, errAlgorithm
	}
	if err := p.spend(kdf.Rounds); err != nil {
		return nil, nil, err
	}
	block, err = c.create(derive(sha1.New, forKey, password, kdf.Salt, kdf.Rounds, c.keyBytes))
	return block, derive(sha1.New, forIV, password, kdf.Salt, kdf.Rounds, c.blockSize), err
}

// decrypt returns the DER value that data encrypts.
func (p *Bundle) decrypt(a pkix.AlgorithmIdentifier, data []byte, password password, weak bool) ([]byte, error) {
	block, iv, err := p.deriveCipher(a, password, weak)
	if err != nil {
		return nil, err
	}
	if len(data) == 0 || len(data)%block.BlockSize() != 0 {
		return nil, errors.New("its encrypted data is truncated")
	}
	plain := make([]byte, len(data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
	// The padding alone would pass a wrong password once in 256 times.
	var value asn1.RawValue
	pad, err := unmarshalBER(plain, &value)
	if err != nil || len(pad) == 0 || len(pad) > block.BlockSize() || bytes.Count(pad, []byte{byte(len(pad))}) != len(pad) {
		return nil, errDecryption
	}
	return value.FullBytes, nil
}

// The purposes of derive.
const forKey, forIV, forMAC = 1, 2, 3

// derive is the key derivation of RFC 7292, appendix B.2.
func derive(newHash func() hash.Hash, purpose byte, password password, salt []byte, rounds, size int) (out []byte) {
	h := newHash()
	v := h.BlockSize()
	fill := func(b []byte) []byte {
		filled := make([]byte, (len(b)+v-1)/v*v)
		for i := range filled {
			filled[i] = b[i%len(b)]
		}
		return filled
	}
	input := slices.Concat(fill([]byte{purpose}), fill(salt), fill(password.bmp))
	for len(out) < size {
		sum := slices.Clone(input)
		for range rounds {
			h.Reset()
			h.Write(sum)
			sum = h.Sum(sum[:0])
		}
		out = append(out, sum...)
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
