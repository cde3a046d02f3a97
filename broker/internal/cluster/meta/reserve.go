package meta

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// The end of each limit on topics is a reserve, of which one holder (package fair) may take a quarter of what the others have
// left. So a flood of topics stops while there is room for other users.
//
// The metadata does not say who has created a topic. It has only the total that each holder has drawn on the reserves, which
// changes atomically with the topic. The controller that has admitted a topic refunds it after its deletion. Another
// controller cannot, so all totals are removed once no reserve is in use.

type holderKey struct{}

// WithHolder returns a context whose new topics and partitions count for a holder.
func WithHolder(ctx context.Context, holder string) context.Context {
	return context.WithValue(ctx, holderKey{}, holder)
}

func holderOf(ctx context.Context) string {
	holder, _ := ctx.Value(holderKey{}).(string)
	return holder
}

// UnreservedReplicas returns how many of Capacity.Replicas lie below the reserve.
func UnreservedReplicas(most int) int { return most - most/16 }

// reserve is the range of a resource's usage in which holders are limited.
type reserve struct{ from, to int64 }

// admits reports whether the usage may rise to used, which is above from, if the holder's claims then add up to claimed.
func (r reserve) admits(claimed, used int64) bool {
	return 3*min(claimed, used-r.from) <= r.to-used
}

// claim is what a change adds for a holder.
type claim struct {
	holder   string
	topic    UUID
	bytes    int64         // on every broker, without the replicas
	replicas map[int32]int // by broker; a standalone one is NoBroker
}

func (c claim) bytesOn(broker int32) int64 { return c.bytes + int64(c.replicas[broker])*replicaBytes }

// add adds another claim's amounts, or subtracts them if sign is -1. No amount becomes negative.
func (c *claim) add(other claim, sign int) {
	c.bytes = max(c.bytes+int64(sign)*other.bytes, 0)
	for broker, n := range other.replicas {
		if c.replicas[broker] += sign * n; c.replicas[broker] <= 0 {
			delete(c.replicas, broker)
		}
	}
}

// claimsNode is the broker ID whose settings record holds Image.claimed. As with autopilotNode, earlier releases keep the
// record without reading it. Each key is a claimKey, and each value is "BYTES BROKER:REPLICAS ...".
const claimsNode int32 = -3

// maxClaimants bounds that record. Beyond it, the smallest total is forgotten.
const maxClaimants = 128

// claimKey has a fixed length, which a principal does not.
func claimKey(holder string) string {
	sum := sha256.Sum256([]byte(holder))
	return hex.EncodeToString(sum[:8])
}

func formatTotal(c claim) string {
	text := strconv.AppendInt(nil, c.bytes, 10)
	for _, broker := range sortedKeys(c.replicas) {
		text = fmt.Appendf(text, " %d:%d", broker, c.replicas[broker])
	}
	return string(text)
}

// parseTotal reads what it cannot parse as 0, because a lost claim only grants its holder more.
func parseTotal(text string) claim {
	bytes, rest, _ := strings.Cut(text, " ")
	c := claim{replicas: map[int32]int{}}
	c.bytes, _ = strconv.ParseInt(bytes, 10, 64)
	for field := range strings.FieldsSeq(rest) {
		id, n, _ := strings.Cut(field, ":")
		broker, _ := strconv.ParseInt(id, 10, 32)
		c.replicas[int32(broker)], _ = strconv.Atoi(n)
	}
	return c
}

// claims are those parts of the stored totals that this process has admitted, and can refund. It is safe for concurrent use.
type claims struct {
	mu  sync.Mutex
	all []claim
}

// total returns a holder's stored total, less the claims whose topics have been deleted since.
func (x *claims) total(i *Image, holder string) claim {
	x.mu.Lock()
	defer x.mu.Unlock()
	sum := parseTotal(i.claimed[claimKey(holder)])
	for _, c := range x.all {
		if c.holder == holder && i.ByID.Get(c.topic) == nil {
			sum.add(c, -1)
		}
	}
	return sum
}

// recordWith returns the record of the totals with a further claim, and with its holder's refunds.
func (x *claims) recordWith(i *Image, c claim) record {
	sum, totals, key := x.total(i, c.holder), cloneSettings(i.claimed), claimKey(c.holder)
	sum.add(c, 1)
	if _, known := totals[key]; !known && len(totals) >= maxClaimants {
		delete(totals, slices.MinFunc(sortedKeys(totals), func(a, b string) int {
			return cmp.Compare(parseTotal(totals[a]).bytes, parseTotal(totals[b]).bytes)
		}))
	}
	totals[key] = formatTotal(sum)
	return record{kind: brokerSettings, node: claimsNode, settings: totals}
}

// stored notes that recordWith(i, c) has been written.
func (x *claims) stored(i *Image, c claim) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.all = append(slices.DeleteFunc(x.all, func(old claim) bool {
		return old.holder == c.holder && i.ByID.Get(old.topic) == nil
	}), c)
}

// reset notes that the stored totals have been removed.
func (x *claims) reset() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.all = nil
}
