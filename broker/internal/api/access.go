package api

import (
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/audit"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/wire"
)

// Who may do what, asked of the rules of package acl. Handlers ask in Kafka's order: first for the right, then whether the thing exists, then
// whether the request makes sense. So nobody learns of a thing that it may not describe, be it by a code, a text, or which of two errors comes.
//
//	may     for what a request asks for by name: a refusal is an error, and is noted for the audit log
//	sees    for what a list shows: the rest is left out without a word

// What a client hears of a right that it lacks. It is told no more than Kafka tells it: the audit log has the rest.
var (
	errTopicDenied   = errors.New("topic authorization failed")
	errGroupDenied   = errors.New("group authorization failed")
	errClusterDenied = errors.New("cluster authorization failed")
	errTxnDenied     = errors.New("transactional id authorization failed")
)

// denials are the errors for each type of thing.
var denials = map[acl.Type]error{acl.Topic: errTopicDenied, acl.Group: errGroupDenied, acl.Cluster: errClusterDenied, acl.TransactionalID: errTxnDenied}

// Rules are the access rules as they are now. Any goroutine may use them.
type Rules struct {
	options acl.Options
	now     atomic.Pointer[ruling]
}

// ruling is what the rules were from one change to the next.
type ruling struct {
	number uint64 // from 1 on
	rules  *meta.ACLs
	set    *acl.Set
}

// NewRules gives rules that hold once Follow was called.
func NewRules(o acl.Options) *Rules { return &Rules{options: o} }

// Follow takes in what the metadata says now. It is for meta.Store.Watch.
func (r *Rules) Follow(i *meta.Image) {
	if old := r.now.Load(); old != nil && old.rules == i.ACLs {
		return
	}
	n := &ruling{rules: i.ACLs, number: 1, set: i.ACLs.Index().Set(r.options)}
	if old := r.now.Load(); old != nil {
		n.number = old.number + 1
	}
	r.now.Store(n)
}

// Set is what decides now.
func (r *Rules) Set() *acl.Set { return r.now.Load().set }

// WarnUnmatchable logs the first few ACLs that no request can match, and how many more there are.
func WarnUnmatchable(log *slog.Logger, rules iter.Seq[acl.Rule]) {
	const maxLines = 10
	n := 0
	for rule := range rules {
		if why := rule.Unmatchable(); why != "" {
			if n++; n <= maxLines {
				log.Warn("ACL matches no request", "rule", fmt.Sprintf("%.500s", rule), "why", why)
			}
		}
	}
	if n > maxLines {
		log.Warn("more ACLs match no request; `streambus acl list` warns of each", "count", n-maxLines)
	}
}

// caller is who has sent a request, and what it may do. Unlike the request it may be kept, and used by any goroutine.
type caller struct {
	session *session
	id      *Identity
	client  string    // as it calls itself; "" when it does not
	key     wire.Key  // of the request
	ruling  uint64    // the number of the one that view is of; 0: nobody is asked who he is. (An idle connection must not keep old rules in memory.)
	view    *acl.View // what it may do
}

// rules are those that count for the client; nil: it may do everything.
func (c *caller) rules() *Rules {
	s := &c.session.s.Security
	if s.Rules == nil && c.session.bound {
		return s.Afar
	}
	return s.Rules
}

// renew has the rules of this moment count. It says whether they are others than before.
func (c *caller) renew() bool {
	rules := c.rules()
	if rules == nil || c.id.Super {
		c.view = acl.AllowAll
		return false
	}
	now := rules.now.Load()
	if now.number == c.ruling {
		return false
	}
	c.ruling, c.view = now.number, now.set.View(c.id.Principal, c.id.Host)
	return true
}

// free says that the client may do everything, so that nothing needs to be asked.
func (c *caller) free() bool { return c.view == acl.AllowAll }

// sees says whether the client may do o with a thing.
func (c *caller) sees(o acl.Op, t acl.Type, name string) bool { return c.view.Allows(o, t, name) }

// may is sees as an error, nil where it may.
func (c *caller) may(o acl.Op, t acl.Type, name string) error {
	allowed := c.view.Allows(o, t, name)
	if c.ruling == 0 || allowed && !c.session.s.Security.Audit.WantsAllowed() {
		return nil
	}
	why := func() acl.Decision { return c.rules().Set().Explain(c.id.Principal, c.id.Host, o, t, name) }
	if act := (audit.Action{Op: o, Type: t, Name: name}); allowed {
		c.session.s.Security.Audit.Allowed(c.who(), c.key.String(), act, why)
		return nil
	} else {
		c.session.s.Security.Audit.Denied(c.who(), c.key.String(), act, why)
	}
	return denials[t]
}

// who is the client for the audit log.
func (c *caller) who() audit.Actor {
	return audit.Actor{Principal: c.id.Principal, Mechanism: c.id.Mechanism, Address: c.id.address(), Listener: c.id.Listener, Client: c.client, Via: c.id.Via}
}

// changed writes down that the client has changed something that others go by.
func (c *caller) changed(what string, args ...any) {
	c.session.s.Security.Audit.Changed(c.who(), what, args...)
}

// command is may of an operation on the cluster.
func (c *caller) command(o acl.Op) error { return c.may(o, acl.Cluster, acl.ClusterName) }

// mayTopic is may of a topic that is named by its ID where that is what the version has. Whose ID there is not, there is nothing to hide of.
func (c *caller) mayTopic(o acl.Op, name []byte, id wire.UUID, byID bool) error {
	if c.free() {
		return nil
	}
	var t *topics.Topic
	if byID {
		if t = c.session.s.Topics.ByID(meta.UUID(id)); t == nil {
			return nil
		}
	} else if t = c.session.s.Topics.TopicBytes(name); t == nil {
		return c.may(o, acl.Topic, string(name))
	}
	return c.may(o, acl.Topic, t.Name)
}

// operations are those that the client may do with a thing, as responses tell it: bit n is the operation with the number n.
func (c *caller) operations(t acl.Type, name string) int32 {
	return int32(c.view.Ops(t, name) & t.Operations())
}

// clusterOperations are those on the cluster; none for whom it may not be described to.
func (c *caller) clusterOperations() int32 {
	if !c.sees(acl.Describe, acl.Cluster, acl.ClusterName) {
		return 0
	}
	return c.operations(acl.Cluster, acl.ClusterName)
}
