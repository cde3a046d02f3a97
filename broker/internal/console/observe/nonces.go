package observe

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
)

// maxRedeemed is how many submissions a broker remembers.
const maxRedeemed = 4096

// Nonces lets a cluster apply a form once. A form's nonce names the process that served it, and whichever broker
// receives the form redeems the nonce there. The zero value is ready. It is safe for concurrent use.
type Nonces struct {
	mu       sync.Mutex
	process  string
	issued   int64 // the latest serial number
	expired  int64 // the highest one of a forgotten submission
	redeemed []Submission
}

const nonceFormat = "%d %s %d" // broker, process, serial number

// Issue returns a new nonce.
func (n *Nonces) Issue(broker int32) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.issued++
	if n.issued == 1 {
		n.process = rand.Text()
	}
	return fmt.Sprintf(nonceFormat, broker, n.process, n.issued)
}

// Redeem records a submission.
func (n *Nonces) Redeem(s Submission) Redemption {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case slices.Contains(n.redeemed, s):
		return Repeated
	case s.Process != n.process || s.Serial <= n.expired || s.Serial > n.issued:
		return Unverified
	case len(n.redeemed) == maxRedeemed:
		n.expired, n.redeemed = max(n.expired, n.redeemed[0].Serial), n.redeemed[1:]
	}
	n.redeemed = append(n.redeemed, s)
	return First
}

// Redeem asks the broker that issued a nonce whether it has seen a digest with it before.
func (c Client) Redeem(ctx context.Context, nonce, digest string) Redemption {
	s, broker := Submission{Digest: digest}, int32(0)
	if _, err := fmt.Sscanf(nonce, nonceFormat, &broker, &s.Process, &s.Serial); err != nil {
		return Unverified
	}
	if reports, _, _ := c.ask(ctx, map[int32]*Query{broker: {Redeem: &s}}, askTimeout); reports[broker] != nil {
		return reports[broker].Redemption
	}
	return Unverified
}
