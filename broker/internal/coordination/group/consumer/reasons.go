package consumer

import (
	"fmt"
	"strings"
)

// Reasons summarizes events for the log in bounded space: the first one, and how many there were.
type Reasons struct {
	First string
	Count int
}

// Add records an event.
func (r *Reasons) Add(text string) {
	r.Count++
	if r.Count == 1 {
		r.First = text
	}
}

func (r Reasons) String() string {
	if r.Count > 1 {
		return fmt.Sprintf("%s (and %d more)", r.First, r.Count-1)
	}
	return r.First
}

const clientReasonPrefix = "; client reason: "

// WithClientReason appends the reason that a member's client gave, if any (KIP-800), to what the member did.
func WithClientReason(cause, clientReason string) string {
	if clientReason == "" {
		return cause
	}
	return fmt.Sprintf("%s%s%.255s", cause, clientReasonPrefix, clientReason)
}

// WithoutClientReason removes the client's reason and all that follows it. The rest names no topic.
func WithoutClientReason(reason string) string {
	reason, _, _ = strings.Cut(reason, clientReasonPrefix)
	return reason
}

// Label names a member in a reason. Clients choose these strings, so they are truncated.
func Label(id, instance, clientID, host string) string {
	if instance != "" {
		return fmt.Sprintf("member %.255s (instance %.255s, client %.255s at %s)", id, instance, clientID, host)
	}
	return fmt.Sprintf("member %.255s (client %.255s at %s)", id, clientID, host)
}

func (m *Member) label() string { return Label(m.id, m.instance, m.clientID, m.clientHost) }

// TakeReasons returns why the group epoch was bumped since the last call.
func (g *Group) TakeReasons() Reasons {
	taken := g.reasons
	g.reasons = Reasons{}
	return taken
}
