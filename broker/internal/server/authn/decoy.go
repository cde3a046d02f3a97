package authn

import (
	"cmp"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha512"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"math/big"
	"math/bits"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// saltBits is the length of the salts that Kafka's tools and `streambus user` generate and encode in base 36.
const saltBits = 130

func salt(random [sha512.Size]byte) []byte {
	n := new(big.Int).SetBytes(random[:])
	return n.Rsh(n, uint(8*len(random)-saltBits)).Append(nil, 36)
}

// shape is what an unauthenticated client can see of a verifier, apart from the salt's bytes. It is hashed in printed
// form, so changing its fields changes the decoy salts.
type shape struct {
	iterations int32
	salt       int // length in bytes; 0 for the format of Kafka's tools
}

func shapeOf(v meta.Scram) shape {
	if n := len(v.Salt); n > 26 || n < 20 || strings.Trim(v.Salt, "0123456789abcdefghijklmnopqrstuvwxyz") != "" {
		return shape{v.Iterations, n}
	}
	return shape{v.Iterations, 0}
}

// shapes are the shapes of a user's SCRAM-SHA-256 and SCRAM-SHA-512 verifiers. A missing verifier takes the other's
// shape, so that probing both mechanisms reveals nothing.
type shapes [2]shape

type credentials = immutable.Map[meta.ScramKey, meta.Scram]

func shapesOf(all credentials, user string) (l shapes, exists bool) {
	a, hasA := all.Lookup(meta.ScramKey{User: user, Mechanism: meta.ScramSHA256})
	b, hasB := all.Lookup(meta.ScramKey{User: user, Mechanism: meta.ScramSHA512})
	if !hasA {
		a = b
	}
	if !hasB {
		b = a
	}
	return shapes{shapeOf(a), shapeOf(b)}, hasA || hasB
}

// population is the distribution of shapes among an Image's users. Decoys for unknown users are drawn from it.
type population struct {
	of     credentials
	count  map[shapes]uint
	shapes []shapes
	weight []float64
}

// maxShapes bounds the work of an authentication.
const maxShapes = 16

// newPopulation counts the users of each shape, starting from an earlier population unless that is nil. It rounds the counts
// down to powers of two, because a decoy may change when the weights do, and a client that polls one name should rarely see that.
func newPopulation(earlier *population, now credentials) *population {
	count, before, seen := map[shapes]uint{}, credentials{}, map[string]bool{}
	if earlier != nil {
		count, before = maps.Clone(earlier.count), earlier.of
	}
	for k := range immutable.Changed(before, now) {
		if seen[k.User] {
			continue
		}
		seen[k.User] = true
		if l, exists := shapesOf(before, k.User); exists {
			count[l]--
			if count[l] == 0 {
				delete(count, l)
			}
		}
		if l, exists := shapesOf(now, k.User); exists {
			count[l]++
		}
	}
	c := &population{of: now, count: count}
	if len(count) == 0 {
		count = map[shapes]uint{{{iterations: meta.MinIterations}, {iterations: meta.MinIterations}}: 1}
	}
	for l := range count {
		c.shapes = append(c.shapes, l)
	}
	slices.SortFunc(c.shapes, func(a, b shapes) int {
		return cmp.Or(cmp.Compare(count[b], count[a]), cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)))
	})
	c.shapes = c.shapes[:min(len(c.shapes), maxShapes)]
	for _, l := range c.shapes {
		c.weight = append(c.weight, float64(uint(1)<<(bits.Len(count[l])-1)))
	}
	return c
}

// isOf reports whether c is still valid for an Image. Most metadata changes do not affect users.
func (c *population) isOf(i *meta.Image) bool {
	return c != nil && c.of == i.Scram
}

// pick chooses the shapes of an unknown user: deterministically, and with the frequencies of real users. Rendezvous
// hashing minimizes the names that are affected when the population changes.
func (c *population) pick(secret []byte, user string) (best shapes) {
	least := math.Inf(1)
	for n, l := range c.shapes {
		draw := float64(binary.BigEndian.Uint64(derive(secret, fmt.Sprint("looks", l), user))>>11+1) / (1 << 53) // in (0, 1]
		if score := -math.Log(draw) / c.weight[n]; score < least {
			least, best = score, l
		}
	}
	return best
}

// decoy returns the verifier that an unknown user is checked against (P2). A different shape yields a different salt,
// as a password change would.
func decoy(secret []byte, user string, m meta.Mechanism, l shape) meta.Scram {
	what := fmt.Sprint(m, l)
	size := m.Hash()().Size()
	v := meta.Scram{
		Mechanism: m, Iterations: l.iterations, Salt: string(salt([sha512.Size]byte(derive(secret, "salt"+what, user)))),
		StoredKey: string(derive(secret, "stored key"+what, user)[:size]), ServerKey: string(derive(secret, "server key"+what, user)[:size]),
	}
	if l.salt > 0 {
		// Expand fails above this length
		raw, _ := hkdf.Expand(sha512.New, derive(secret, "raw salt"+what, user), "", min(l.salt, 255*sha512.Size))
		v.Salt = string(raw)
	}
	return v
}

func derive(secret []byte, what, user string) []byte {
	h := hmac.New(sha512.New, secret)
	h.Write([]byte(what + "\x00" + user))
	return h.Sum(nil)
}
