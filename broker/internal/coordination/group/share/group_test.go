package share

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
)

const session = 10 * time.Second

var timeouts = Timeouts{Session: session, Interval: session / 6}

// harness runs a Group and replays its records, as a coordinator and its successor do.
type harness struct {
	t      rapid.TB
	g      *Group
	stored Stored
	now    time.Time
	topics Topics
	nextID byte
}

func newHarness(t rapid.TB) *harness {
	h := &harness{t: t, now: time.Unix(1, 0), topics: Topics{Image: consumer.NewImage(1, nil)}}
	var records []consumer.Record
	h.g, records = New()
	h.write(records...)
	return h
}

func (h *harness) write(records ...consumer.Record) {
	for _, r := range records {
		var value []byte
		if r.Value != nil {
			value, _ = record.Append(nil, r.Value)
		}
		h.stored.Apply(r.Key, value)
	}
}

func (h *harness) failover() {
	g, err := h.stored.Restore()
	if err != nil {
		h.t.Fatal(err)
	}
	g.StartSessions(h.now, timeouts)
	if !reflect.DeepEqual(g.Partitions.Offsets(), h.g.Partitions.Offsets()) || g.epoch != h.g.epoch || g.Len() != h.g.Len() {
		h.t.Fatalf("restored %+v from %+v", g, h.g)
	}
	h.g = g
}

// grow adds partitions to a topic, which it creates if necessary.
func (h *harness) grow(name string, more int32) consumer.ID {
	t, ok := h.topics.Topic(name)
	if !ok {
		h.nextID++
		t.ID = consumer.ID{h.nextID}
	}
	t.Partitions += more
	h.topics.Image = h.topics.With(1, name, t)
	return t.ID
}

func (h *harness) heartbeat(member string, epoch int32, topics ...string) (consumer.Result, error) {
	r, records, err := h.g.Heartbeat(h.now, h.topics, Heartbeat{Member: member, Epoch: epoch, Topics: topics, Timeouts: timeouts, MaxSize: 4})
	h.write(records...)
	return r, err
}

func (h *harness) starts() (all []int64) {
	for _, o := range h.g.Partitions.Offsets() {
		all = append(all, o.Start)
	}
	return all
}

// Clients that keep only what their responses say end up covering every partition, through churn, lost responses,
// topic changes and failovers (H1 to H3).
func TestMembersConverge(t *testing.T) {
	type client struct {
		topics   []string
		epoch    int32
		assigned []consumer.TopicPartition
	}
	names := rapid.SampledFrom([]string{"a", "b", "c"})
	members := rapid.SampledFrom([]string{"m1", "m2", "m/3", "m+4", "m5"})
	rapid.Check(t, func(t *rapid.T) {
		h, clients := newHarness(t), map[string]*client{}
		h.topics.Brokers = func(consumer.ID) []int32 { return []int32{1, 2, 3, 1, 2, 3, 1, 2} }
		seen := map[string][]consumer.TopicPartition{} // by member and epoch
		beat := func(id string, c *client, topics []string, lost bool) {
			r, err := h.heartbeat(id, c.epoch, topics...)
			if errors.Is(err, consumer.ErrUnknownMember) || errors.Is(err, consumer.ErrMaxSize) && h.g.Len() == 4 {
				delete(clients, id)
				return
			} else if err != nil {
				t.Fatal(err)
			}
			if lost {
				return
			}
			c.epoch = r.Epoch
			if r.HasAssignment {
				c.assigned = r.Assigned
			}
			key := fmt.Sprint(id, r.Epoch)
			if was, ok := seen[key]; ok && !slices.Equal(was, c.assigned) {
				t.Fatalf("H2: %s had %v and has %v", key, was, c.assigned)
			}
			seen[key] = c.assigned
			for _, tp := range c.assigned {
				if h.g.Partitions.byTopic[tp.Topic][tp.Partition] == nil {
					t.Fatalf("H3: %v has no state", tp)
				}
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"subscribe": func(t *rapid.T) {
				id := members.Draw(t, "member")
				if clients[id] == nil {
					clients[id] = new(client)
				}
				clients[id].topics = rapid.SliceOfN(names, 1, 3).Draw(t, "topics")
				beat(id, clients[id], clients[id].topics, clients[id].epoch > 0 && rapid.Bool().Draw(t, "lost"))
			},
			"heartbeat": func(t *rapid.T) {
				if id := members.Draw(t, "member"); clients[id] != nil {
					beat(id, clients[id], nil, rapid.Bool().Draw(t, "lost"))
				}
			},
			"leave": func(t *rapid.T) {
				id := members.Draw(t, "member")
				_, _ = h.heartbeat(id, consumer.LeaveEpoch)
				delete(clients, id)
			},
			"tick": func(*rapid.T) {
				h.now = h.now.Add(session / 3)
				h.write(h.g.Tick(h.now, h.topics)...)
			},
			"grow":     func(t *rapid.T) { h.grow(names.Draw(t, "topic"), rapid.Int32Range(1, 4).Draw(t, "partitions")) },
			"delete":   func(t *rapid.T) { h.topics.Image = h.topics.Without(1, names.Draw(t, "topic")) },
			"failover": func(*rapid.T) { h.failover() },
		})
		for range 2 { // a silent member's heartbeat changes the others' assignments
			for _, id := range slices.Sorted(maps.Keys(clients)) {
				beat(id, clients[id], nil, false)
			}
		}
		want, got := map[consumer.TopicPartition]bool{}, map[consumer.TopicPartition]bool{}
		for id, c := range clients {
			for _, name := range c.topics {
				topic, ok := h.topics.Topic(name)
				for p := range topic.Partitions {
					want[consumer.TopicPartition{Topic: topic.ID, Partition: p}] = true
				}
				if ok != slices.ContainsFunc(c.assigned, func(tp consumer.TopicPartition) bool { return tp.Topic == topic.ID }) {
					t.Fatalf("H1: %s subscribes to %s and has %v", id, name, c.assigned)
				}
			}
			for _, tp := range c.assigned {
				got[tp] = true
			}
		}
		if !maps.Equal(got, want) {
			t.Fatalf("H1: assigned %v, want %v", got, want)
		}
	})
}

// The others take over the broker of a crashed member long before its session expires, and give it back if it returns.
func TestSilentMember(t *testing.T) {
	h, epochs := newHarness(t), map[string]int32{}
	h.topics.Brokers = func(consumer.ID) []int32 { return []int32{1, 2, 3} }
	h.grow("jobs", 3)
	beat := func(want string, members ...string) {
		t.Helper()
		var got [][]int32
		for _, id := range members {
			r, err := h.heartbeat(id, epochs[id], "jobs")
			epochs[id], got = r.Epoch, append(got, nil)
			if err != nil {
				t.Fatal(err)
			}
			for _, tp := range r.Assigned {
				got[len(got)-1] = append(got[len(got)-1], tp.Partition)
			}
		}
		if fmt.Sprint(got) != want {
			t.Fatalf("%v have %v, want %s", members, got, want)
		}
	}
	beat("[[0 1 2] [1 2] [2]]", "a", "b", "c")
	began := h.now
	h.now = h.now.Add(timeouts.Interval)
	beat("[[0] [1]]", "a", "b")
	if h.now, _ = h.g.Deadline(); h.now.Sub(began) != 2*timeouts.Interval {
		t.Fatalf("the deadline is after %v", h.now.Sub(began))
	}
	h.write(h.g.Tick(h.now, h.topics)...)
	beat("[[0] [1 2]]", "a", "b")
	if h.g.Len() != 3 {
		t.Fatal("a member was removed before its session timeout")
	}
	beat("[[2] [1]]", "c", "b")
}

// A member that rounds a short interval up to a second must not start two epochs with each heartbeat.
func TestShortIntervalSilencesNoMember(t *testing.T) {
	h, began := newHarness(t), time.Now()
	join := Heartbeat{Member: "a", Topics: []string{"jobs"}, MaxSize: 1, Timeouts: Timeouts{session, 100 * time.Millisecond}}
	if _, _, err := h.g.Heartbeat(began, h.topics, join); err != nil {
		t.Fatal(err)
	}
	if at, _ := h.g.Deadline(); at.Sub(began) != 2*time.Second {
		t.Errorf("the member is silent after %v", at.Sub(began))
	}
}

func TestSlices(t *testing.T) {
	for _, c := range []struct {
		brokers []int32
		want    string
	}{
		{[]int32{1, 1, 1}, "[[0 1 2] [0 1 2]]"},
		{[]int32{1, 2, 3, 1, 2, 3}, "[[0 3] [1 4] [2 5]]"},
		{[]int32{1, 2, 3, 1, 2, 3}, "[[0 1 3 4] [1 2 4 5]]"},
		{[]int32{2, 1}, "[[1] [1] [0] [0]]"},
	} {
		var got [][]int32
		n := len(slices.DeleteFunc([]byte(c.want), func(b byte) bool { return b != '[' })) - 1
		for i := range n {
			got = append(got, slice(byBroker(c.brokers), c.brokers, i, n))
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%v: %v, want %s", c.brokers, got, c.want)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		brokers := rapid.SliceOfN(rapid.Int32Range(1, 3), rapid.IntRange(1, 400).Draw(t, "least"), 400).Draw(t, "brokers")
		n, order, covered := rapid.IntRange(1, 30).Draw(t, "members"), byBroker(brokers), map[int32]bool{}
		for i := range n {
			own := slice(order, brokers, i, n)
			if len(own) == 0 || len(own) > max(maxWidened, len(brokers)/n+1) {
				t.Fatalf("member %d has %d partitions", i, len(own))
			}
			for _, p := range own {
				covered[p] = true
			}
		}
		if len(covered) != len(brokers) {
			t.Fatalf("H1: %d of %d partitions are assigned", len(covered), len(brokers))
		}
	})
}

func TestHeartbeatRefusals(t *testing.T) {
	h := newHarness(t)
	for _, id := range []string{"a", "b", "c", "d"} {
		_, _ = h.heartbeat(id, 0, "t")
	}
	for _, c := range []struct {
		member string
		epoch  int32
		want   error
	}{{"e", 0, consumer.ErrMaxSize}, {"e", 1, consumer.ErrUnknownMember}, {"e", -1, consumer.ErrUnknownMember},
		{"a", 99, consumer.ErrFencedEpoch}, {"a", 0, nil}, {"a", 1, nil}} {
		if _, err := h.heartbeat(c.member, c.epoch, "t"); !errors.Is(err, c.want) || h.g.Len() != 4 || h.g.epoch != 5 {
			t.Errorf("%+v: %v, with %d members in epoch %d", c, err, h.g.Len(), h.g.epoch)
		}
	}
}

// Only the partitions that exist when the group subscribes follow share.auto.offset.reset (KAFKA-20742).
func TestInitialOffsets(t *testing.T) {
	h := newHarness(t)
	h.grow("old", 1)
	reset := h.grow("reset", 2)
	h.write(h.g.Partitions.Reset(h.topics.Image, []Offset{{TopicPartition: consumer.TopicPartition{Topic: reset, Partition: 1}, Start: 7}})...)
	_, _ = h.heartbeat("a", 0, "old", "reset", "future")
	h.grow("old", 1)
	h.grow("future", 1)
	_, _ = h.heartbeat("a", consumer.LeaveEpoch)
	h.grow("reset", 1) // while the group is empty
	_, _ = h.heartbeat("b", 0, "reset")
	if got := fmt.Sprint(h.starts()); got != "[-1 0 -1 7 0 0]" {
		t.Errorf("start offsets of old, reset and future: %s", got)
	}
}

func TestTokensFence(t *testing.T) {
	h := newHarness(t)
	key := state.Key{Topic: h.grow("t", 1)}
	open := func(epoch int32, token state.Token, want error) state.Opened {
		t.Helper()
		o, r, err := h.g.Partitions.Open(state.Open{Key: key, LeaderEpoch: epoch, Start: int64(token) * 10}, token)
		if !errors.Is(err, want) {
			t.Fatalf("open in epoch %d: %v, want %v", epoch, err, want)
		} else if err == nil {
			h.write(r)
		}
		h.failover()
		return o
	}
	save := func(token state.Token, sequence, start int64, want error) {
		t.Helper()
		r, err := h.g.Partitions.Save(state.Save{Key: key, Token: token, Sequence: sequence,
			State: state.State{LogEpoch: 3, Start: start, Finished: 2, Runs: []byte{byte(start)}}})
		if !errors.Is(err, want) {
			t.Fatalf("save %d under token %d: %v, want %v", sequence, token, err, want)
		} else if err == nil {
			h.write(r)
		}
		h.failover()
	}
	open(3, 1, state.ErrNotFound)
	_, _ = h.heartbeat("a", 0, "t")
	save(0, 1, 5, state.ErrFenced)
	if o := open(3, 1, nil); o.Start != 10 || o.LogEpoch != 3 {
		t.Errorf("the first open gives %+v", o)
	}
	save(1, 2, 12, nil)
	save(1, 1, 11, nil) // H5
	if o := open(4, 2, nil); !reflect.DeepEqual(o.State, state.State{LogEpoch: 3, Start: 12, Finished: 2, Runs: []byte{12}}) {
		t.Errorf("the next leader gets %+v", o)
	}
	save(1, 3, 13, state.ErrFenced) // KAFKA-17796
	open(3, 3, state.ErrFenced)
	save(2, 1, 14, nil)
	h.write(h.g.Partitions.Reset(h.topics.Image, []Offset{{TopicPartition: consumer.TopicPartition{Topic: key.Topic}, Start: 1}})...)
	save(2, 2, 15, state.ErrFenced)
	if o := open(4, 4, nil); !reflect.DeepEqual(o.State, state.State{LogEpoch: state.NoEpoch, Start: 1}) {
		t.Errorf("after a reset: %+v", o)
	}
	h.write(h.g.Partitions.Delete(key.Topic)...)
	save(4, 1, 2, state.ErrNotFound)
}
