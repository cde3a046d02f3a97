package api

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/base/fair"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/console/observe"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/audit"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/wire"
)

// Console is what a broker records for the console. Its exported methods do nothing if it is nil.
type Console struct {
	Nonces      observe.Nonces
	History     *observe.History
	Connections observe.Connections
	Refusals    observe.Refusals
	// Decoder returns the decoder for one step of a client's search. acls is nil if the client may read every schema.
	Decoder func(ctx context.Context, who audit.Actor, id *Identity, acls *acl.Set) Decoder

	searches *fair.Slots // one for each step in progress
}

// Decoder decodes records by their schemas.
type Decoder interface {
	// Decode is a search.Decoder.
	Decode(data, header []byte) (json []byte, schema string)
	// Incomplete reports whether data that may have a schema could not be decoded.
	Incomplete() bool
}

// NewConsole returns an empty Console, whose Decoder the caller must set. Searches get at most a quarter of the processors.
func NewConsole() *Console {
	c := &Console{History: observe.NewHistory(time.Now()), searches: fair.NewSlots(max(runtime.GOMAXPROCS(0)/4, 1))}
	c.Connections.SampleLoad(time.Now())
	return c
}

// Denied records an authorization denial. Pass it to audit.Log.OnDenied.
func (c *Console) Denied(who audit.Actor, a audit.Action, explain func() acl.Decision) {
	if c == nil {
		return
	}
	c.Refusals.Add(time.Now(), observe.Refusal{
		Kind: observe.RefusedAuthorization, Principal: who.Principal, Host: who.Address, Listener: who.Listener,
		ClientID: who.Client, Operation: a.Op.String(), Resource: a.Type.String(), Name: a.Name,
	}, "", func() (reason, fix string) {
		decision := explain()
		// A command that names a truncated resource would grant something else, so a long name gets no hint.
		if len(observe.Clip(a.Name)) == len(a.Name) {
			fix = audit.GrantHint(who.Principal, a, decision)
		}
		return strings.TrimPrefix(decision.String(), "denied: "), fix
	})
}

// Refused records a connection that the broker refused or closed. Pass it as listen.Options.OnRefused.
func (c *Console) Refused(listener, host, why string) {
	if c == nil {
		return
	}
	r := observe.Refusal{Kind: observe.RefusedConnection, Host: host, Listener: listener}
	c.Refusals.Add(time.Now(), r, withoutDigits(why), func() (reason, fix string) {
		reason, fix = splitAdvice(strings.TrimPrefix(strings.TrimPrefix(why, "read request: "), "invalid size prefix: "))
		if fix == "" && strings.Contains(reason, "max.connections") {
			fix = "look for a client that leaks connections, or raise the limit"
		}
		return reason, fix
	})
}

// splitAdvice splits an error of the form "what happened; what to do". Quoted text is the client's, and never advice.
func splitAdvice(text string) (reason, fix string) {
	quoted := strings.LastIndexByte(text, '"') + 1
	reason, fix, _ = strings.Cut(text[quoted:], "; ")
	return text[:quoted] + reason, fix
}

// withoutDigits makes errors equal that differ only in a port, a size or a count.
func withoutDigits(text string) string {
	return strings.Map(func(r rune) rune {
		if '0' <= r && r <= '9' {
			return -1
		}
		return r
	}, text)
}

// authFailed records an authentication failure. user is what the client claimed.
func (c *Console) authFailed(r *request, user, why string) {
	if c == nil {
		return
	}
	refusal := observe.Refusal{Kind: observe.RefusedAuthentication, Host: r.id.address(), Listener: r.id.Listener, ClientID: r.client}
	if user != "" {
		refusal.Principal = "User:" + clip(user)
	}
	c.Refusals.Add(time.Now(), refusal, withoutDigits(why), func() (reason, fix string) {
		reason, fix = splitAdvice(why)
		if fix == "" && user != "" {
			fix = "check the client's user name, password and sasl.mechanism against `streambus user list`"
		}
		return reason, fix
	})
}

// produceFixes advises on the error codes of rejected batches.
var produceFixes = map[wire.ErrorCode]string{
	wire.CodeMessageTooLarge:         "raise the topic's max.message.bytes, or send smaller batches",
	wire.CodeInvalidTimestamp:        "check the producer's clock, and the topic's message.timestamp.before.max.ms and message.timestamp.after.max.ms",
	wire.CodeNotEnoughReplicas:       "bring the partition's replicas back in sync, or lower min.insync.replicas",
	wire.CodeInvalidProducerEpoch:    "give each producer instance its own transactional.id, and commit within transaction.timeout.ms",
	wire.CodeUnknownTopicOrPartition: "create the topic, or correct its name in the producer",
	wire.CodeKafkaStorageError:       "check the broker's disk space and its log",
}

// batchRejected records a rejected batch, except for routine retries and for denials, which Denied has recorded.
func (c *Console) batchRejected(r *request, t *wire.ProduceRequestTopic, code wire.ErrorCode, err error) {
	if c == nil || errors.Is(err, errTopicDenied) || code == wire.CodeNotLeaderOrFollower || code == wire.CodeConcurrentTransactions {
		return
	}
	name := string(t.Name)
	if topic := r.s.Topics.ByID(meta.UUID(t.TopicID)); topic != nil {
		name = topic.Name
	}
	c.Refusals.Add(time.Now(), observe.Refusal{
		Kind: observe.RefusedProduce, Principal: r.id.Principal, Host: r.id.address(), Listener: r.id.Listener,
		ClientID: r.client, Operation: acl.Write.String(), Resource: acl.Topic.String(), Name: name,
	}, code.String(), func() (reason, fix string) { return err.Error(), produceFixes[code] })
}

// tracked is a client's connection in Console.Connections.
type tracked struct {
	observe.Conn
	// Conn.Peer is built from these fields. Only the connection's reader uses them.
	id               *Identity
	client           string
	library, version string
}

// track lists the connection from its first request until ctx, its context, ends.
func (c *session) track(ctx context.Context) {
	t := c.tracked
	if t == nil || (t.id == c.caller.id && t.client == c.caller.client) {
		return
	}
	// Other brokers and the console's in-process connections are not listed as clients.
	if t.id == nil && (c.caller.id.Broker || c.caller.id.Listener == WebListener) {
		return
	}

	first := t.id == nil
	t.id, t.client = c.caller.id, c.caller.client
	t.publish()
	if first {
		connections := &c.s.Console.Connections
		connections.Add(&t.Conn, time.Now())
		context.AfterFunc(ctx, func() { connections.Remove(&t.Conn) })
	}
}

// end adds the remaining load of a closed connection to the console's totals. t may be nil.
func (t *tracked) end(c *session) {
	if t == nil {
		return
	}
	load := t.TakeLoad()
	if c.caller.id.Listener != WebListener {
		load.Disconnects = 1
	}
	c.s.Console.addLoad(&c.caller, load)
}

// leftGroup tells the console that the connection's client has left a group.
func (c *session) leftGroup(id string) {
	if c.tracked != nil {
		c.s.Console.Connections.Left(&c.tracked.Conn, id, c.s.Clock.Stamp())
	}
}

// addLoad records load that belongs to no open connection, such as that of a search.
func (c *Console) addLoad(of *caller, load observe.Load) {
	c.Connections.AddLoad(&observe.Peer{Principal: of.id.Principal, Host: of.id.address(), ClientID: observe.Clip(of.client)}, load)
}

func (t *tracked) publish() {
	t.Peer.Store(&observe.Peer{Principal: t.id.Principal, Host: t.id.address(), Listener: t.id.Listener, Mechanism: t.id.Mechanism,
		ClientID: observe.Clip(t.client), Library: t.library, Version: t.version})
}

// setSoftware records the client's library (KIP-511). t may be nil.
func (t *tracked) setSoftware(library, version []byte) {
	if t != nil && t.id != nil && len(library) > 0 {
		t.library, t.version = clip(string(library)), clip(string(version))
		t.publish()
	}
}

// count adds n produced or fetched bytes, for which a quota throttles the client for d. t may be nil.
func (t *tracked) count(k quota.Kind, n int, d time.Duration) {
	switch {
	case t == nil:
	case k == quota.Produce:
		t.Produced.Add(int64(n))
	case d > 0:
		t.FetchThrottled.Store(time.Now().Add(d).UnixNano())
		fallthrough
	default:
		t.Fetched.Add(int64(n))
	}
}

// SampleHistory adds the broker's current state to the console's history.
func (s *Server) SampleHistory(ctx context.Context) {
	sample := observe.Sample{Time: time.Now(), Produce: s.Requests.Times(wire.KeyProduce)}
	sample.DiskTotal, sample.DiskFree = s.Disk.Usage()
	for _, t := range s.Topics.All() {
		for i := range int32(t.Partitions) {
			if p, err := t.Partition(i); err == nil {
				sample.LogBytes += p.Log().SizeBytes()
			}
		}
		if n := t.Traffic(); !t.Internal && n.BytesIn+n.BytesOut > 0 {
			sample.Topics = append(sample.Topics,
				observe.TopicSample{Name: t.Name, ID: t.ID, BytesIn: n.BytesIn, RecordsIn: n.Records, BytesOut: n.BytesOut})
		}
	}
	sample.Groups = s.sampleGroups(ctx)
	s.Console.History.Add(sample)
	s.Console.Connections.SampleLoad(sample.Time)
}
