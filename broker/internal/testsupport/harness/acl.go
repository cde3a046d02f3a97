package harness

import (
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// EnforceACLs enables authorization for unauthenticated clients.
const EnforceACLs = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// CreateACL allows or denies anonymous clients an operation on a topic.
func (b *Broker) CreateACL(allow bool, op kmsg.ACLOperation, topic string) {
	b.T.Helper()
	rule := kadm.NewACLs().Topics(topic).Operations(op).ResourcePatternType(kadm.ACLPatternLiteral)
	if allow {
		rule = rule.Allow("User:ANONYMOUS").AllowHosts()
	} else {
		rule = rule.Deny("User:ANONYMOUS").DenyHosts()
	}
	made, err := b.Admin().CreateACLs(Context(b.T), rule)
	if err != nil || len(made) != 1 || made[0].Err != nil {
		b.T.Fatal(err, made)
	}
}
