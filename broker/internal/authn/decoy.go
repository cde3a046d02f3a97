package authn

import (
	"cmp"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha512"
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"math/bits"
	"reflect"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/meta"
)

// saltBits is how long Kafka's tools make a salt, which they write to base 36, as `streambus user` does.
const saltBits = 130

func salt(random [sha512.Size]byte) []byte {
	n := new(big.Int).SetBytes(random[:])
	return n.Rsh(n, uint(8*len(random)-saltBits)).Append(nil, 36)
}

// look is what a client is shown of a verifier before it has proved anything, but for the salt's bytes.
type look struct {
	rounds int32
	salt   int // how many bytes it has; 0: it is as Kafka's tools make it
}

func lookOf(v meta.Scram) look {
	if n := len(v.Salt); n > 26 || n < 20 || strings.Trim(v.Salt, "0123456789abcdefghijklmnopqrstuvwxyz") != "" {
		return look{v.Iterations, n}
	}
	return look{v.Iterations, 0}
}

// looks are those of a user's verifiers, by SCRAM-SHA-256 and -512. Who lacks one has the other's for it, so that names that are asked for both
// tell nothing either.
type looks [2]look

func looksOf(i *meta.Image, user string) (l looks, there bool) {
	a, hasA := i.Scram[meta.ScramKey{User: user, Mechanism: meta.ScramSHA256}]
	b, hasB := i.Scram[meta.ScramKey{User: user, Mechanism: meta.ScramSHA512}]
	if !hasA {
		a = b
	}
	if !hasB {
		b = a
	}
	return looks{lookOf(a), lookOf(b)}, hasA || hasB
}

// crowd is how the users of an Image look: somebody who does not exist hides among them.
type crowd struct {
	of     map[meta.ScramKey]meta.Scram // never changed: later Images have it, or another one
	looks  []looks
	weight []float64
}

// mostLooks bounds the work of a login.
const mostLooks = 16

// newCrowd counts how many users look alike. The counts are rounded down to powers of two: a made-up user changes his looks when the crowd's change, and
// who asks for a name again and again must rarely see that.
func newCrowd(i *meta.Image) *crowd {
	c, count := &crowd{of: i.Scram}, map[looks]uint{}
	for k := range i.Scram {
		if k.Mechanism == meta.ScramSHA512 && i.Scram[meta.ScramKey{User: k.User, Mechanism: meta.ScramSHA256}].Mechanism != 0 {
			continue // that one counts
		}
		l, _ := looksOf(i, k.User)
		count[l]++
	}
	if len(count) == 0 {
		count[looks{{rounds: meta.MinIterations}, {rounds: meta.MinIterations}}] = 1
	}
	for l := range count {
		c.looks = append(c.looks, l)
	}
	slices.SortFunc(c.looks, func(a, b looks) int {
		return cmp.Or(cmp.Compare(count[b], count[a]), cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)))
	})
	c.looks = c.looks[:min(len(c.looks), mostLooks)]
	for _, l := range c.looks {
		c.weight = append(c.weight, float64(uint(1)<<(bits.Len(count[l])-1)))
	}
	return c
}

// isOf says whether c is still that of an Image. Most changes of the metadata are about other things than users.
func (c *crowd) isOf(i *meta.Image) bool {
	return c != nil && reflect.ValueOf(c.of).Pointer() == reflect.ValueOf(i.Scram).Pointer()
}

// pick gives an unknown user his looks: always the same in the same crowd, and each as often as among those who exist. When the crowd changes, only
// as many names change theirs as must (rendezvous hashing).
func (c *crowd) pick(secret []byte, user string) (best looks) {
	least := math.Inf(1)
	for n, l := range c.looks {
		draw := float64(binary.BigEndian.Uint64(derive(secret, fmt.Sprint("looks", l), user))>>11+1) / (1 << 53) // in (0, 1]
		if far := -math.Log(draw) / c.weight[n]; far < least {
			least, best = far, l
		}
	}
	return best
}

// madeUp is what a login as an unknown user is checked against (P2). With other looks it has another salt, as if somebody had set a new password.
func madeUp(secret []byte, user string, m meta.Mechanism, l look) meta.Scram {
	what := fmt.Sprint(m, l)
	size := m.Hash()().Size()
	v := meta.Scram{
		Mechanism: m, Iterations: l.rounds, Salt: string(salt([sha512.Size]byte(derive(secret, "salt"+what, user)))),
		StoredKey: string(derive(secret, "stored key"+what, user)[:size]), ServerKey: string(derive(secret, "server key"+what, user)[:size]),
	}
	if l.salt > 0 {
		raw, _ := hkdf.Expand(sha512.New, derive(secret, "raw salt"+what, user), "", min(l.salt, 255*sha512.Size)) // it fails for more
		v.Salt = string(raw)
	}
	return v
}

func derive(secret []byte, what, user string) []byte {
	h := hmac.New(sha512.New, secret)
	h.Write([]byte(what + "\x00" + user))
	return h.Sum(nil)
}
