package mask

import (
	"bytes"
	"crypto/hmac"
	cryptorand "crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"math"
	"math/bits"
	"math/rand/v2"
	"regexp"
	"strconv"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"
)

// Pseudonyms derives replacements with HMAC-SHA256, so that nobody without the secret can test a guess of an original.
// It is not safe for concurrent use.
type Pseudonyms struct {
	mac    hash.Hash
	sum    [sha256.Size]byte
	stream rand.ChaCha8
}

var processSecret = sync.OnceValue(cryptorand.Text)

// NewPseudonyms returns the pseudonyms of a secret. An empty one stands for a random secret that lasts as long as the process.
func NewPseudonyms(secret []byte) *Pseudonyms {
	if len(secret) == 0 {
		secret = []byte(processSecret())
	}
	return &Pseudonyms{mac: hmac.New(sha256.New, secret)}
}

// digest sets p.sum, and returns its start. Each use has a domain of its own.
func (p *Pseudonyms) digest(domain byte, data []byte) uint64 {
	p.mac.Reset()
	p.sum[0] = domain
	p.mac.Write(p.sum[:1])
	p.mac.Write(data)
	return binary.BigEndian.Uint64(p.mac.Sum(p.sum[:0]))
}

// Seed returns the seed for a generator that replaces the original.
func (p *Pseudonyms) Seed(original []byte) uint64 { return p.digest('s', original) }

// start makes p.stream a function of the original.
func (p *Pseudonyms) start(original []byte) {
	p.digest('t', original)
	p.stream.Seed(p.sum)
}

func (p *Pseudonyms) draw(dst []byte, alphabet string, n int) []byte {
	for range n {
		dst = append(dst, alphabet[p.stream.Uint64()%uint64(len(alphabet))])
	}
	return dst
}

const digits, letters, capitals = "0123456789", "abcdefghijklmnopqrstuvwxyz", "ABCDEFGHIJKLMNOPQRSTUVWXYZ"

const uuidPattern = `[[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}`

var (
	numberSyntax = regexp.MustCompile(`^(-?)(0|[1-9]\d*)(?:\.(\d+))?([eE][-+]?\d+)?$`)
	uuidSyntax   = regexp.MustCompile(`^` + uuidPattern + `$`)
	emailSyntax  = regexp.MustCompile(`^[^@\s]+@[^@\s]+$`)
	timeLayouts  = []string{time.DateOnly, time.RFC3339, "2006-01-02T15:04:05", time.TimeOnly}
)

// text appends a pseudonym of the original's kind, which needs no escaping in JSON. Numbers are recognized in text too,
// because keys, and Protobuf's 64-bit integers in JSON, have that form.
func (p *Pseudonyms) text(dst, original []byte) []byte {
	const minLetters = 16
	if len(original) == 0 {
		return dst
	}
	p.start(original)
	if m := numberSyntax.FindSubmatch(original); m != nil && m[4] == nil {
		return p.number(dst, m)
	}
	switch layout := timeLayout(original); {
	case uuidSyntax.Match(original):
		a, b := p.stream.Uint64(), p.stream.Uint64()
		return fmt.Appendf(dst, "%08x-%04x-4%03x-8%03x-%012x", a>>32, a>>16&0xffff, a&0xfff, b>>52, b&(1<<48-1))
	case emailSyntax.Match(original):
		return append(p.draw(dst, letters, minLetters), "@example.com"...)
	case layout != "":
		return time.Unix(int64(p.stream.Uint64()%(1<<30)), 0).UTC().AppendFormat(dst, layout)
	}
	// A multiple of four letters is also valid base64, which Protobuf's bytes need.
	return p.draw(dst, letters, max(minLetters, len(original)&^3))
}

// timeLayout returns the layout of a date or time, or "".
func timeLayout(text []byte) string {
	if len(text) == 0 || !unicode.IsDigit(rune(text[0])) {
		return ""
	}
	for _, layout := range timeLayouts {
		if _, err := time.Parse(layout, string(text)); err == nil {
			return layout
		}
	}
	return ""
}

// number appends the pseudonym for a match of numberSyntax.
func (p *Pseudonyms) number(dst []byte, match [][]byte) []byte {
	if n, err := strconv.ParseInt(string(match[0]), 10, 64); err == nil {
		return strconv.AppendInt(dst, p.integer(n), 10)
	}
	if n, err := strconv.ParseUint(string(match[0]), 10, 64); err == nil {
		return strconv.AppendUint(dst, p.permute(n), 10)
	}
	return p.digits(dst, match)
}

// digits appends a number with the sign, precision and scale of a match of numberSyntax.
func (p *Pseudonyms) digits(dst []byte, match [][]byte) []byte {
	sign, whole, fraction, exponent := match[1], match[2], match[3], match[4]
	first := digits[1:]
	if whole[0] == '0' {
		first = "0"
	}
	dst = p.draw(p.draw(append(dst, sign...), first, 1), digits, len(whole)-1)
	if len(fraction) > 0 {
		dst = p.draw(append(dst, '.'), digits, len(fraction))
	}
	return append(dst, exponent...)
}

func (p *Pseudonyms) integer(n int64) int64 {
	if n < 0 {
		return ^int64(p.permute(uint64(^n)))
	}
	return int64(p.permute(uint64(n)))
}

// permute is a bijection, because hashed 32-bit IDs would collide among some ten thousand. The result fits the same
// integer types as n. It is a Feistel network, which is repeated until the result lies in the range of n.
func (p *Pseudonyms) permute(n uint64) uint64 {
	var least, most uint64
	for _, most = range []uint64{math.MaxInt32, math.MaxUint32, 1<<53 - 1, math.MaxInt64, math.MaxUint64} {
		if n <= most {
			break
		}
		least = most + 1
	}
	width := bits.Len64(most)
	half, input := most>>(width/2), make([]byte, 0, 10)
	for {
		for round := range byte(10) {
			n ^= p.digest('i', binary.BigEndian.AppendUint64(append(input, byte(width), round), n&^half)) & half
			half ^= most
		}
		if n >= least {
			return n
		}
	}
}

// shape returns a pseudonym with the original's letter case, digits and punctuation. A number stays a number. The usual
// pseudonyms of times, UUIDs and e-mail addresses already keep their form, which random characters would not.
func (p *Pseudonyms) shape(original []byte) (out []byte) {
	if uuidSyntax.Match(original) || emailSyntax.Match(original) || timeLayout(original) != "" {
		return p.text(nil, original)
	}
	p.start(original)
	// Only a text without letters and digits equals its pseudonym in every try.
	for try := 0; try == 0 || (try < 100 && bytes.Equal(out, original)); try++ {
		out = out[:0]
		if m := numberSyntax.FindSubmatch(original); m != nil {
			out = p.digits(out, m)
			continue
		}
		for _, r := range string(original) {
			switch {
			case unicode.IsDigit(r):
				out = p.draw(out, digits, 1)
			case unicode.IsUpper(r):
				out = p.draw(out, capitals, 1)
			case unicode.IsLetter(r) || unicode.IsMark(r):
				out = p.draw(out, letters, 1)
			default:
				out = utf8.AppendRune(out, r)
			}
		}
	}
	return out
}

// raw returns the pseudonym of a key, value or header that is no document.
func (p *Pseudonyms) raw(original []byte) []byte {
	switch {
	case isText(original):
		return p.text([]byte{}, original)
	case isBinaryInteger(original):
		return p.binaryInteger(original)
	}
	p.start(original)
	return p.draw(nil, capitals+letters, max(len(original), 16))
}

func isText(data []byte) bool {
	return utf8.Valid(data) && !bytes.ContainsFunc(data, unicode.IsControl)
}

func isBinaryInteger(data []byte) bool { return (len(data) == 4 || len(data) == 8) && !isText(data) }

// decimal returns a big-endian integer of 4 or 8 bytes as text.
func decimal(data []byte) []byte {
	if len(data) == 4 {
		return strconv.AppendInt(nil, int64(int32(binary.BigEndian.Uint32(data))), 10)
	}
	return strconv.AppendInt(nil, int64(binary.BigEndian.Uint64(data)), 10)
}

// binaryInteger returns the pseudonym of a big-endian integer of 4 or 8 bytes.
func (p *Pseudonyms) binaryInteger(original []byte) []byte {
	if len(original) == 4 {
		return binary.BigEndian.AppendUint32(nil, uint32(p.integer(int64(int32(binary.BigEndian.Uint32(original))))))
	}
	return binary.BigEndian.AppendUint64(nil, uint64(p.integer(int64(binary.BigEndian.Uint64(original)))))
}
