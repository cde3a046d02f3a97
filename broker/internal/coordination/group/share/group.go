package share

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// The states of a share group, with Kafka's names.
const (
	Empty  = "Empty"
	Stable = "Stable"
)

// Topics is the metadata that assignment depends on.
type Topics struct {
	*consumer.Image
	// Brokers returns the preferred leader of each partition. Unlike the current leader it survives a failover, so a
	// failover moves no assignment. A nil function, or a short result, means the same broker for the rest.
	Brokers func(consumer.ID) []int32
}

func (t Topics) brokers(of consumer.Topic) []int32 {
	all := make([]int32, of.Partitions)
	if t.Brokers != nil {
		copy(all, t.Brokers(of.ID))
	}
	return all
}

// Group is one share group.
type Group struct {
	Partitions Partitions

	epoch       int32
	hash        int64 // hashOf, as of epoch
	members     map[string]*member
	subscribers map[string]int // the number of members, by topic name
	reasons     consumer.Reasons

	observed map[consumer.TopicPartition]Observation // the latest
	backlog  map[consumer.TopicPartition]time.Time   // when a partition last had one
}

type member struct {
	record.ShareMemberValue       // Topics is sorted and immutable
	epoch                   int32 // of the latest response
	deadline                time.Time
	silentAt                time.Time // not after deadline
	silent                  bool      // it has missed heartbeats, so the others cover its partitions
}

// Timeouts are a group's session timeout and heartbeat interval.
type Timeouts struct{ Session, Interval time.Duration }

// silentAfter is the number of heartbeat intervals after which a member is silent. Sharing its partitions is harmless if
// it is alive after all, so this need not be as cautious as the session timeout.
const silentAfter = 2

// minClientInterval is the shortest heartbeat interval that all clients honor. franz-go rounds a shorter one up to it.
const minClientInterval = time.Second

// renew starts a member's timeouts again.
func (m *member) renew(now time.Time, t Timeouts) {
	m.deadline, m.silentAt = now.Add(t.Session), now.Add(min(silentAfter*max(t.Interval, minClientInterval), t.Session))
}

func (m *member) label(id string) string { return consumer.Label(id, "", m.ClientID, m.ClientHost) }

// New returns an empty group and its record.
func New() (*Group, []consumer.Record) {
	g := &Group{epoch: 1, members: map[string]*member{}, subscribers: map[string]int{},
		backlog: map[consumer.TopicPartition]time.Time{}}
	return g, []consumer.Record{g.record()}
}

func (g *Group) record() consumer.Record {
	return consumer.Record{Key: record.Key{Kind: record.Share}, Value: &record.ShareValue{Epoch: g.epoch, MetadataHash: g.hash}}
}

func memberKey(id string) record.Key { return record.Key{Kind: record.ShareMember, Name: id} }

// Len returns the number of members.
func (g *Group) Len() int { return len(g.members) }

// Epoch returns the group epoch.
func (g *Group) Epoch() int32 { return g.epoch }

// State returns Empty or Stable.
func (g *Group) State() string {
	if len(g.members) == 0 {
		return Empty
	}
	return Stable
}

// TakeReasons returns why the group epoch rose since the last call.
func (g *Group) TakeReasons() (taken consumer.Reasons) {
	taken, g.reasons = g.reasons, taken
	return taken
}

// Heartbeat is a ShareGroupHeartbeat request. A nil field means unchanged.
type Heartbeat struct {
	Member               string
	Epoch                int32 // consumer.JoinEpoch, consumer.LeaveEpoch, or that of an earlier response
	Rack                 *string
	Topics               []string
	ClientID, ClientHost string
	Holder               string // to which the coordinator charges the memory of the group
	MaxSize              int    // of the group
	Timeouts
}

// Check validates a heartbeat independently of the group's state. Errors: consumer.ErrInvalidRequest.
func (h Heartbeat) Check() error {
	switch {
	case h.Epoch < consumer.LeaveEpoch:
		return fmt.Errorf("%w: MemberEpoch %d", consumer.ErrInvalidRequest, h.Epoch)
	case h.Member == "":
		return fmt.Errorf("%w: MemberId must not be empty", consumer.ErrInvalidRequest)
	case h.Epoch == consumer.JoinEpoch && len(h.Topics) == 0:
		return fmt.Errorf("%w: SubscribedTopicNames must be given when joining", consumer.ErrInvalidRequest)
	}
	return nil
}

// Heartbeat joins, renews or removes a member. A member with any older epoch gets the current one and its assignment.
// After an error the group is unchanged. Errors: consumer.ErrUnknownMember, ErrFencedEpoch and ErrMaxSize.
func (g *Group) Heartbeat(now time.Time, topics Topics, h Heartbeat) (consumer.Result, []consumer.Record, error) {
	m := g.members[h.Member]
	switch {
	case m == nil && h.Epoch != consumer.JoinEpoch:
		return consumer.Result{}, nil, fmt.Errorf("%w: %q", consumer.ErrUnknownMember, h.Member)
	case m == nil && len(g.members) >= h.MaxSize:
		return consumer.Result{}, nil, fmt.Errorf("%w: group.share.max.size is %d", consumer.ErrMaxSize, h.MaxSize)
	case h.Epoch > g.epoch:
		return consumer.Result{}, nil, fmt.Errorf("%w: %d is above the group epoch %d", consumer.ErrFencedEpoch, h.Epoch, g.epoch)
	}
	hash, records := g.refresh(topics)
	if h.Epoch == consumer.LeaveEpoch {
		records = append(records, g.remove(h.Member, "left"))
		return consumer.Result{Member: h.Member, Epoch: h.Epoch}, append(records, g.bump(g.hashOf(topics))), nil
	}
	m, changed, resubscribed := g.update(h)
	wasSilent := m.silent
	m.silent = false
	if wasSilent {
		g.reasons.Add(m.label(h.Member) + " sends heartbeats again")
	}
	if resubscribed || wasSilent {
		hash = g.hashOf(topics)
	}
	records = append(records, g.Partitions.create(topics.Image, m.Topics, Unresolved)...)
	if changed {
		value := m.ShareMemberValue
		records = append(records, consumer.Record{Key: memberKey(h.Member), Value: &value})
	}
	if resubscribed || hash != g.hash {
		records = append(records, g.bump(hash))
	}
	m.epoch = g.epoch
	m.renew(now, h.Timeouts)
	result := consumer.Result{Member: h.Member, Epoch: g.epoch}
	if h.Epoch != g.epoch || h.Topics != nil { // a client repeats its subscription after it lost a response
		result.Assigned, result.HasAssignment = g.assignment(topics, h.Member), true
	}
	return result, records, nil
}

// refresh returns the current hash of the subscribed topics, and creates the state of their new partitions. These
// appeared under a subscription, so they start at 0: all their records are new to the group.
func (g *Group) refresh(topics Topics) (hash int64, records []consumer.Record) {
	if hash = g.hashOf(topics); hash == g.hash {
		return hash, nil
	}
	g.reasons.Add("the subscribed topics changed")
	return hash, g.Partitions.create(topics.Image, slices.Sorted(maps.Keys(g.subscribers)), 0)
}

// update adds a member or applies its fields. changed reports whether its record changed.
func (g *Group) update(h Heartbeat) (m *member, changed, resubscribed bool) {
	m, known := g.members[h.Member]
	if !known {
		m = new(member)
		g.members[h.Member] = m
	}
	was := m.ShareMemberValue
	m.ClientID, m.ClientHost = h.ClientID, h.ClientHost
	if h.Rack != nil {
		m.Rack = *h.Rack
	}
	if topics := slices.Compact(slices.Sorted(slices.Values(h.Topics))); h.Topics != nil && !slices.Equal(topics, m.Topics) {
		g.subscribe(h.Member, topics)
		resubscribed = true
	}
	if !known {
		g.reasons.Add(m.label(h.Member) + " joined")
	} else if resubscribed {
		g.reasons.Add(m.label(h.Member) + " changed its subscription")
	}
	return m, resubscribed || was.Rack != m.Rack || was.ClientID != m.ClientID || was.ClientHost != m.ClientHost, resubscribed
}

// subscribe replaces a member's topics, which must be sorted and unique.
func (g *Group) subscribe(id string, topics []string) {
	m := g.members[id]
	for _, name := range m.Topics {
		g.subscribers[name]--
		if g.subscribers[name] == 0 {
			delete(g.subscribers, name)
		}
	}
	m.Topics = topics
	for _, name := range topics {
		g.subscribers[name]++
	}
}

// remove removes a member and returns its tombstone.
func (g *Group) remove(id, cause string) consumer.Record {
	g.reasons.Add(g.members[id].label(id) + " " + cause)
	g.subscribe(id, nil)
	delete(g.members, id)
	return consumer.Record{Key: memberKey(id)}
}

// bump starts a new epoch and returns the group's record.
func (g *Group) bump(hash int64) consumer.Record {
	g.epoch, g.hash = g.epoch+1, hash
	return g.record()
}

// hashOf summarizes what assignments depend on, other than the stored members: the subscribed topics that exist, which
// members are silent, and which partitions have a backlog. A new coordinator knows of neither, so it starts a new epoch
// if there was one (H2).
func (g *Group) hashOf(topics Topics) (sum int64) {
	var b []byte
	add := func() {
		h := fnv.New64a()
		h.Write(b)
		sum += int64(h.Sum64()) // in any order
	}
	for id, m := range g.members {
		if m.silent {
			b = append(b[:0], id...)
			add()
		}
	}
	for at := range g.backlog {
		b = binary.BigEndian.AppendUint32(append(append(b[:0], 0), at.Topic[:]...), uint32(at.Partition))
		add()
	}
	for name := range g.subscribers {
		t, ok := topics.Topic(name)
		if !ok {
			continue
		}
		b = append(b[:0], t.ID[:]...)
		for _, broker := range topics.brokers(t) {
			b = binary.BigEndian.AppendUint32(b, uint32(broker))
		}
		add()
	}
	return sum
}

// assignment returns a member's partitions, grouped by topic.
func (g *Group) assignment(topics Topics, id string) (all []consumer.TopicPartition) {
	for _, name := range g.members[id].Topics {
		t, ok := topics.Topic(name)
		if !ok || t.Partitions == 0 {
			continue
		}
		brokers := topics.brokers(t)
		rank, n := g.rank(id, name)
		for _, p := range withBacklog(slice(byBroker(brokers), brokers, rank, n), g.backlogOf(t), rank, n) {
			all = append(all, consumer.TopicPartition{Topic: t.ID, Partition: p})
		}
	}
	return all
}

// rank returns a member's position among the n subscribers that divide a topic, ordered by ID. Those that are not silent
// divide all of it among themselves.
func (g *Group) rank(id, topic string) (rank, n int) {
	silent := g.members[id].silent
	for other, m := range g.members {
		if _, subscribed := slices.BinarySearch(m.Topics, topic); subscribed && (silent || !m.silent) {
			n++
			if other < id {
				rank++
			}
		}
	}
	return rank, n
}

// Deadline returns when the next member becomes silent, or its session expires.
func (g *Group) Deadline() (at time.Time, ok bool) {
	for _, m := range g.members {
		next := m.silentAt
		if m.silent {
			next = m.deadline
		}
		if !ok || next.Before(at) {
			at, ok = next, true
		}
	}
	return at, ok
}

// Tick notes the silent members, and removes those whose sessions have expired and the state of deleted topics.
func (g *Group) Tick(now time.Time, topics Topics) []consumer.Record {
	hash, records := g.refresh(topics)
	changed := hash != g.hash
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		if m := g.members[id]; !now.Before(m.deadline) {
			records, changed = append(records, g.remove(id, "sent no heartbeat within the session timeout")), true
		} else if !m.silent && !now.Before(m.silentAt) {
			m.silent, changed = true, true
			g.reasons.Add(m.label(id) + " missed its heartbeats")
		}
	}
	if changed {
		records = append(records, g.bump(g.hashOf(topics)))
	}
	return append(records, g.Partitions.dropDeleted(topics.Image)...)
}

// Tombstones returns the records that delete an empty group. The group's own record comes last, so that an interrupted
// deletion leaves a group that can be deleted again.
func (g *Group) Tombstones() []consumer.Record {
	return append(g.Partitions.tombstones(), consumer.Record{Key: record.Key{Kind: record.Share}})
}

// Describe returns the group's members with their assignments.
func (g *Group) Describe(topics Topics) consumer.Description {
	d := consumer.Description{State: consumer.State(g.State()), Epoch: g.epoch, AssignmentEpoch: g.epoch, Assignor: Assignor}
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		d.Members = append(d.Members, consumer.MemberDescription{
			ID: id, Rack: m.Rack, ClientID: m.ClientID, ClientHost: m.ClientHost, Epoch: m.epoch, Topics: m.Topics,
			Assigned: g.assignment(topics, id),
		})
	}
	return d
}
