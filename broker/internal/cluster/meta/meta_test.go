package meta

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/engine/batch"
	"pgregory.net/rapid"
)

// memJournal is an in-memory Journal whose writes can be made to fail.
type memJournal struct {
	batches  []batch.Batch
	end      batch.Offset
	failWith error
	done     func() // called after each write and trim, if it is set
}

func (m *memJournal) Write(_ context.Context, b batch.Batch) error {
	if m.failWith != nil {
		return m.failWith
	}
	b.Stamp(m.end, 0)
	m.end = b.NextOffset()
	m.batches = append(m.batches, b)
	m.notify()
	return nil
}

func (m *memJournal) HighWatermark() batch.Offset { return m.end }

func (m *memJournal) Trim(to batch.Offset) error {
	for len(m.batches) > 0 && m.batches[0].NextOffset() <= to {
		m.batches = m.batches[1:]
	}
	m.notify()
	return nil
}

func (m *memJournal) notify() {
	if m.done != nil {
		m.done()
	}
}

// Replay invalidates each batch after the call, as the real log does.
func (m *memJournal) Replay(f func(batch.Batch) error) error {
	for _, b := range m.batches {
		lent := slices.Clone(b)
		if err := f(lent); err != nil {
			return err
		}
		clear(lent)
	}
	return nil
}

func open(t interface{ Fatal(...any) }, j Journal) *Store {
	s, err := Open(context.Background(), j)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestTopicsOutliveARestart(t *testing.T) {
	j := &memJournal{}
	ctx := t.Context()
	s := open(t, j)
	cluster := s.Image().ClusterID
	a, err := s.Topics().Create(ctx, "a", 3, map[string]string{"cleanup.policy": "compact", "x": ""})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Topics().Create(ctx, "a", 1, nil); !errors.Is(err, ErrExists) {
		t.Errorf("second a: %v, want ErrExists", err)
	}
	b, _ := s.Topics().Create(ctx, "b", 1, nil)
	if err := s.Topics().Delete(ctx, b.ID); err != nil {
		t.Fatal(err)
	}
	if err := s.Topics().Delete(ctx, b.ID); !errors.Is(err, ErrNoTopic) {
		t.Errorf("b again: %v, want ErrNoTopic", err)
	}
	before := s.Image()
	if e := before.Epoch(a); e != 0 {
		t.Errorf("epoch %d of a new topic, want 0", e)
	}

	s = open(t, j)
	after := s.Image()
	if diff := cmp.Diff(before, after, cmpopts.IgnoreFields(Image{}, "starts"), cmpopts.EquateEmpty(), unexported); diff != "" {
		t.Errorf("M2 (-before +after):\n%s", diff)
	}
	if after.ClusterID != cluster || after.Epoch(after.Topics.Get("a")) != 1 {
		t.Errorf("cluster %v, was %v; epoch %d, want 1", after.ClusterID, cluster, after.Epoch(after.Topics.Get("a")))
	}
	if after.Deleted[b.ID] == nil {
		t.Error("the restart forgot b's undropped logs")
	}
	if err := s.Topics().Dropped(ctx, b.ID); err != nil || len(s.Image().Deleted) != 0 {
		t.Errorf("Dropped: %v, left %v", err, s.Image().Deleted)
	}
	again, err := s.Topics().Create(ctx, "b", 1, nil)
	if err != nil || again.ID == b.ID || s.Image().Epoch(again) != 0 {
		t.Errorf("b recreated: %+v, %v", again, err)
	}
}

func TestFailedWriteChangesNothing(t *testing.T) {
	j := &memJournal{}
	s := open(t, j)
	before := s.Image()
	j.failWith = errors.New("disk is full")
	if _, err := s.Topics().Create(t.Context(), "a", 1, nil); !errors.Is(err, j.failWith) {
		t.Errorf("%v, want %v", err, j.failWith)
	}
	if _, err := s.NewProducerID(t.Context()); !errors.Is(err, j.failWith) {
		t.Errorf("%v, want %v", err, j.failWith)
	}
	if s.Image() != before {
		t.Error("M1: the image changed without a durable record")
	}
	j.failWith = nil
	if id, err := s.NewProducerID(t.Context()); err != nil || int64(id)+producerIDBlock != s.Image().NextProducerID {
		t.Errorf("ID %d, %v; want the first of the block that is on record", id, err)
	}
}

// A select between the free write lock and a canceled context picks either, so one attempt would prove nothing.
func TestCanceledChangeIsNotDecided(t *testing.T) {
	s := open(t, &memJournal{})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 64 {
		err := s.Decide(ctx, func(*Image) ([]Change, error) { return nil, errors.New("decided") })
		if !errors.Is(err, context.Canceled) {
			t.Fatalf("got %v, want %v", err, context.Canceled)
		}
	}
}

func TestProducerIDsAreUnique(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		j := &memJournal{}
		s := open(t, j)
		given := map[batch.ProducerID]bool{}
		for _, n := range rapid.SliceOfN(rapid.IntRange(0, 2100), 1, 6).Draw(t, "ids between restarts") {
			for range n {
				id, err := s.NewProducerID(context.Background())
				if err != nil || given[id] || id < 0 {
					t.Fatalf("M3: ID %d, allocated before: %t, %v", id, given[id], err)
				}
				given[id] = true
			}
			s = open(t, j)
		}
	})
}

// Two clusters with the same metadata, as after a restore, assign different IDs, wherever they had counted to.
func TestProducerIDsOfTwoClusters(t *testing.T) {
	const rebuilt = 1_800_000_000_000 // follows a rebuild of the metadata
	for _, counted := range []int64{0, 3000, rebuilt, firstUniqueID + 3000, lastUniqueID} {
		var ids [2]batch.ProducerID
		for n := range ids {
			s := open(t, &memJournal{})
			err := s.SkipAhead(t.Context(), 0, counted)
			if err == nil {
				ids[n], err = s.NewProducerID(t.Context())
			}
			if err != nil || Ambiguous(ids[n]) || ids[n] >= 1<<53 {
				t.Fatalf("after %d IDs: %d, %v", counted, ids[n], err)
			}
		}
		if ids[0] == ids[1] {
			t.Errorf("M3: after %d IDs, both clusters assign %d", counted, ids[0])
		}
	}
}

// During a rolling upgrade, a broker stops assigning ambiguous IDs as soon as the controller does.
func TestProducerIDsOfAnEarlierController(t *testing.T) {
	blocks := []batch.ProducerID{0, firstUniqueID}
	x := newIDAllocator(func(context.Context) (lo, hi batch.ProducerID, err error) {
		lo, blocks = blocks[0], blocks[1:]
		return lo, lo + producerIDBlock, nil
	})
	for _, want := range []batch.ProducerID{0, firstUniqueID, firstUniqueID + 1} {
		if id, err := x.allocate(t.Context()); err != nil || id != want {
			t.Errorf("got %d, %v; want %d", id, err, want)
		}
	}
}

// anyRecord draws a record of any kind, with the fields that the kind stores.
func anyRecord(t *rapid.T) record {
	r := record{kind: kind(rapid.IntRange(int(clusterCreated), int(backupSet)).Draw(t, "kind"))}
	text := func(what string) string { return rapid.String().Draw(t, what) }
	r.id[3] = rapid.Byte().Draw(t, "id")
	switch r.kind {
	case groupSettings, featureLevel, scramSet, scramRemoved, producerIDs, brokerSettings, clientQuotas, snapshotPart,
		brokerStarted, aclsCreated, aclsDeleted,
		quorumPart, clusterFormed, brokerRegistered, brokerChanged, brokerRemoved:
		r.id = UUID{}
	}
	switch r.kind {
	case topicCreated, topicState, groupSettings, featureLevel, scramSet, scramRemoved, topicHosted:
		r.name = text("name")
	}
	switch r.kind {
	case topicCreated, topicState, topicChanged, brokerSettings, groupSettings, clientQuotas:
		r.settings = rapid.MapOf(rapid.String(), rapid.String()).Draw(t, "settings")
	}
	switch r.kind {
	case topicCreated, topicState, partitionsSet:
		r.partitions = rapid.Uint32().Draw(t, "partitions")
	case producerIDs, clusterState, clusterFormed:
		r.next = rapid.Uint64().Draw(t, "next")
	case brokerSettings:
		r.node = rapid.Int32().Draw(t, "node")
	case clientQuotas:
		for _, p := range []*quota.Part{&r.entity.User, &r.entity.ClientID, &r.entity.IP} {
			*p = []quota.Part{{}, quota.DefaultPart, quota.Named(text("entity"))}[rapid.IntRange(0, 2).Draw(t, "part")]
		}
	case featureLevel:
		r.level = rapid.Uint16().Draw(t, "level")
	case scramSet:
		r.scram = Scram{Iterations: rapid.Int32().Draw(t, "iterations"), Salt: text("salt"), StoredKey: text("stored"),
			ServerKey: text("server")}
		r.scram.Mechanism = Mechanism(rapid.Int8().Draw(t, "mechanism"))
	case scramRemoved:
		r.scram.Mechanism = Mechanism(rapid.Int8().Draw(t, "mechanism"))
	case snapshotPart:
		r.index, r.last = rapid.Uint32().Draw(t, "index"), rapid.Bool().Draw(t, "last")
	case aclsCreated, aclsDeleted:
		for range rapid.IntRange(0, 3).Draw(t, "rules") {
			r.acls = append(r.acls, acl.Rule{
				Type: acl.Type(rapid.Int8().Draw(t, "type")), Pattern: acl.Pattern(rapid.Int8().Draw(t, "pattern")),
				Name: text("about"), Principal: text("principal"),
				Host: text("host"), Op: acl.Op(rapid.Int8().Draw(t, "op")), Permission: acl.Permission(rapid.Int8().Draw(t, "permission")),
			})
		}
	}
	switch r.kind {
	case quorumPart:
		r.part = rapid.SliceOfN(rapid.Byte(), 1, 20).Draw(t, "part")
	case brokerRegistered, brokerChanged, brokerRemoved:
		r.broker = anyBroker(t, r.kind)
	case pointerSet:
		r.id, r.partitions, r.tier = UUID{1}, 3, &tierRecord{pointer: rapid.Make[Pointer]().Draw(t, "pointer")}
	case tombstoneSet:
		r.id, r.name = UUID{1}, "deleted"
	case tombstoneRemoved:
		r.id = UUID{1}
	case backupSet:
		r.id, r.tier = UUID{}, &tierRecord{backup: rapid.Make[Backup]().Draw(t, "backup")}
	case replicasSet:
		for range rapid.IntRange(0, 3).Draw(t, "partitions") {
			r.placed = append(r.placed, anyPlaced(t))
		}
	case topicState:
		r.starts, r.deleted = rapid.Uint32().Draw(t, "starts"), rapid.Bool().Draw(t, "deleted")
	case clusterState:
		r.starts, r.epoch = rapid.Uint32().Draw(t, "starts"), rapid.Uint64().Draw(t, "epoch")
	}
	return r
}

func anyBroker(t *rapid.T, k kind) *Broker {
	b := &Broker{ID: rapid.Int32Range(0, 9).Draw(t, "id")}
	if k == brokerRemoved {
		return b
	}
	b.Fenced, b.ShuttingDown = rapid.Bool().Draw(t, "fenced"), rapid.Bool().Draw(t, "leaving")
	if k == brokerChanged {
		return b
	}
	b.Directory[5], b.Incarnation[6], b.Epoch = 7, 8, rapid.Int64Range(0, 1<<40).Draw(t, "epoch")
	b.PeerListener, b.Rack = rapid.String().Draw(t, "peers"), rapid.String().Draw(t, "rack")
	if rapid.Bool().Draw(t, "with endpoints") {
		b.Endpoints = []Endpoint{{b.PeerListener, "h", rapid.Uint16().Draw(t, "port"), "SSL"}, {"X", "", 1, ""}}
		b.Features = map[string]Range{"f": {rapid.Int16().Draw(t, "min"), 3}, "g": {}}
	}
	return b
}

func anyPlaced(t *rapid.T) Placement {
	brokers := func(what string) []int32 {
		if list := rapid.SliceOfN(rapid.Int32Range(0, 9), 0, 4).Draw(t, what); len(list) > 0 {
			return list
		}
		return nil
	}
	return Placement{rapid.Int32Range(0, 99).Draw(t, "partition"), Replicas{
		Brokers: brokers("brokers"), ISR: brokers("isr"), Eligible: brokers("eligible"), Adding: brokers("adding"),
		Removing: brokers("removing"),
		Leader:   rapid.Int32Range(-1, 9).Draw(t, "leader"),
		Epoch:    batch.Epoch(rapid.Int32Range(0, 99).Draw(t, "leader epoch")), PartitionEpoch: rapid.Int32Range(0, 99).Draw(t, "version"),
	}}
}

// FuzzState checks that no snapshot or entry from another broker causes a panic, and that an accepted state can be
// encoded again.
func FuzzState(f *testing.F) {
	i, err := (&Image{}).With(3, append(NewTopic(UUID{1}, "a", map[string]string{"k": "v"},
		Placement{0, Replicas{Brokers: []int32{1}, Leader: 1}}),
		RegisterBroker(Broker{ID: 1, PeerListener: "P", Endpoints: []Endpoint{{"P", "h", 1, "SSL"}}}))...)
	if err != nil {
		f.Fatal(err)
	}
	state, err := appendRecords(nil, i.records())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(state)
	f.Add(state[:len(state)-1])
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		recs, err := decodeRecords(b)
		if err != nil {
			return
		}
		next := &draft{unshared: true}
		for _, r := range recs {
			if next.restore(r) != nil {
				return
			}
		}
		if _, err := (&Image{}).applyAll(recs); err == nil && len(next.records()) == 0 {
			t.Fatal("an accepted state encodes to no records")
		}
	})
}

func TestRecordsSurviveEncoding(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := anyRecord(t)
		got, err := decodeRecord(r.append(nil))
		if err != nil || !maps.Equal(got.settings, r.settings) {
			t.Fatalf("%+v: %+v, %v", r, got, err)
		}
		got.settings, r.settings = nil, nil
		if diff := cmp.Diff(r, got, cmp.AllowUnexported(record{}, tierRecord{})); diff != "" {
			t.Fatal(diff)
		}
	})
}

func TestOpenRejectsInvalidRecords(t *testing.T) {
	id := UUID{1}
	created := record{kind: topicCreated, id: id, name: "a", partitions: 1}.append(nil)
	for name, records := range map[string][][]byte{
		"empty":                        {{}},
		"unknown kind":                 {{99, 0}},
		"newer version":                {{byte(brokerStarted), 1}},
		"truncated":                    {created[:len(created)-1]},
		"trailing byte":                {append(bytes.Clone(created), 0)},
		"created twice":                {created, created},
		"deleted, unknown":             {record{kind: topicDeleted, id: id}.append(nil)},
		"dropped, not deleted":         {created, record{kind: topicDropped, id: id}.append(nil)},
		"no partitions":                {record{kind: topicCreated, id: id, name: "a"}.append(nil)},
		"two clusters":                 {record{kind: clusterCreated, id: id}.append(nil), record{kind: clusterCreated, id: id}.append(nil)},
		"producer IDs do not increase": {record{kind: producerIDs, next: 5}.append(nil), record{kind: producerIDs, next: 5}.append(nil)},
		"negative producer IDs":        {record{kind: producerIDs, next: 1 << 63}.append(nil)},
		"changed, unknown":             {record{kind: topicChanged, id: id}.append(nil)},
		"grown, unknown":               {record{kind: partitionsSet, id: id, partitions: 2}.append(nil)},
		"zero partitions set":          {created, record{kind: partitionsSet, id: id}.append(nil)},
		"empty quota entity":           {record{kind: clientQuotas}.append(nil)},
		"non-numeric quota": {record{kind: clientQuotas, entity: quota.Entity{User: quota.DefaultPart},
			settings: map[string]string{"a": "b"}}.append(nil)},
		"a quota of NaN": {record{kind: clientQuotas, entity: quota.Entity{User: quota.DefaultPart},
			settings: map[string]string{"a": "NaN"}}.append(nil)},
		"a level below 0":  {record{kind: featureLevel, name: "x", level: 1 << 15}.append(nil)},
		"part in a batch":  {created, record{kind: snapshotPart}.append(nil)},
		"part 1 first":     {record{kind: snapshotPart, index: 1}.append(nil)},
		"state, no part":   {record{kind: clusterState}.append(nil)},
		"change in a part": {record{kind: snapshotPart}.append(nil), created},
		"two states": {record{kind: snapshotPart}.append(nil),
			record{kind: clusterState, starts: 1}.append(nil), record{kind: clusterState, starts: 1}.append(nil)},
		"created in a future start": {record{kind: snapshotPart}.append(nil),
			record{kind: topicState, id: id, name: "a", partitions: 1, starts: 1}.append(nil)},
		"a bit of 2": {{byte(snapshotPart), 0, 0, 0, 0, 0, 2}},
		"unknown ACL operation": {record{kind: aclsCreated,
			acls: []acl.Rule{{Type: acl.Topic, Pattern: acl.Literal, Name: "t", Principal: "User:a", Host: "*", Op: 16,
				Permission: acl.Deny}}}.append(nil)},
		"a part of 3": {{byte(clientQuotas), 0, 3, 0, 0, 0, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := Open(t.Context(), &memJournal{batches: []batch.Batch{built(records...)}}); !errors.Is(err, errRecord) {
				t.Errorf("%v, want errRecord", err)
			}
		})
	}
}

func built(values ...[]byte) batch.Batch {
	var b batch.Builder
	for _, v := range values {
		b.Add(time.UnixMilli(0), nil, v)
	}
	return b.Batch()
}

func FuzzReplay(f *testing.F) {
	f.Add([]byte{byte(brokerStarted), 0}, []byte{byte(producerIDs), 0, 0, 0, 0, 0, 0, 0, 0, 1})
	f.Add(record{kind: topicCreated, id: UUID{1}, name: "a", partitions: 1, settings: map[string]string{"k": "v"}}.append(nil),
		record{kind: topicDeleted, id: UUID{1}}.append(nil))
	f.Add(record{kind: snapshotPart, last: true}.append(nil), record{kind: clusterState, starts: 3, next: 7}.append(nil))
	f.Add(record{kind: clientQuotas, entity: quota.Entity{User: quota.Named("u")}, settings: map[string]string{"a": "1.5"}}.append(nil),
		record{kind: scramSet, name: "u", scram: Scram{Mechanism: 1, Iterations: 4096, Salt: "s"}}.append(nil))
	f.Add(record{kind: aclsCreated, acls: rulesOf(2)}.append(nil), record{kind: aclsDeleted, acls: rulesOf(1)}.append(nil))
	f.Fuzz(func(t *testing.T, a, b []byte) {
		p := newReplay()
		image, err := p.image, p.batch(built(a, b))
		if err == nil {
			image = p.image
		}
		if err != nil {
			if !errors.Is(err, errRecord) {
				t.Errorf("%v is not errRecord", err)
			}
			return
		}
		for name, topic := range image.Topics.All() {
			if topic.Name != name || image.ByID.Get(topic.ID) != topic || topic.Partitions < 1 {
				t.Errorf("M4: %q is %+v", name, topic)
			}
		}
		r, err := decodeRecord(a)
		if err != nil {
			t.Errorf("replayed and does not decode: %v", err)
		}
		if again, err := decodeRecord(r.append(nil)); err != nil || again.kind != r.kind {
			t.Errorf("%+v encodes to what decodes to %+v, %v", r, again, err)
		}
	})
}
