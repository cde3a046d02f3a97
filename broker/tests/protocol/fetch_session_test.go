package protocol

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

type partKey struct {
	name  string
	index int32
}

// sessionConsumer is a consumer with a fetch session. It sends only changes, and remembers the last response for each
// partition.
type sessionConsumer struct {
	id, epoch int32
	at        map[partKey]int64 // the desired fetch state
	sent      map[partKey]int64 // the session's state
	high      map[partKey]int64 // the last responses
}

func (c *sessionConsumer) request(byID bool, ids map[string]wire.UUID) *wire.FetchRequest {
	r := &wire.FetchRequest{ReplicaID: -1, MaxBytes: 1 << 20, SessionID: c.id, SessionEpoch: c.epoch}
	name := func(k partKey) []byte {
		if byID {
			return nil
		}
		return []byte(k.name)
	}
	for _, k := range slices.SortedFunc(maps.Keys(c.at), func(a, b partKey) int { return int(a.index - b.index) }) {
		if sent, known := c.sent[k]; c.epoch > 0 && known && sent == c.at[k] {
			continue
		}
		var p wire.FetchRequestPartition
		p.PartitionIndex, p.FetchOffset, p.CurrentLeaderEpoch, p.LastFetchedEpoch, p.PartitionMaxBytes = k.index, c.at[k], -1, -1, 4000
		r.Topics = append(r.Topics,
			wire.FetchRequestTopic{Name: name(k), TopicID: ids[k.name], Partitions: []wire.FetchRequestPartition{p}})
	}
	for k := range c.sent {
		if _, wanted := c.at[k]; !wanted && c.epoch > 0 {
			r.ForgottenTopics = append(r.ForgottenTopics,
				wire.FetchRequestForgottenTopic{Name: name(k), TopicID: ids[k.name], Partitions: []int32{k.index}})
		}
	}
	c.sent = maps.Clone(c.at)
	return r
}

// Under random appends, additions and removals, a consumer with a fetch session knows as much as one that sends full
// fetches.
func TestFetchSessions(t *testing.T) {
	t.Parallel()
	seed := testenv.Seed(0)
	t.Logf("seed %d", seed)
	for _, version := range []int16{12, 17} {
		rng := rand.New(rand.NewPCG(seed, uint64(version)))
		b := harness.Start(t, harness.MemDir(t), "max.incremental.fetch.session.cache.slots=1")
		conn := harness.Dial(t, b.Endpoint)
		ids, logs := map[string]wire.UUID{}, map[partKey]int64{}
		for _, name := range []string{"a", "b"} {
			conn.CreateTopic(name, 4)
			for i := range int32(4) {
				logs[partKey{name, i}] = 0
			}
		}
		var all wire.MetadataResponse
		conn.Call(12, &wire.MetadataRequest{}, &all)
		for _, topic := range all.Topics {
			ids[*topic.Name] = topic.TopicID
		}
		keys := slices.SortedFunc(maps.Keys(logs),
			func(a, b partKey) int { return int(a.index-b.index)*2 + int(a.name[0]) - int(b.name[0]) })
		named := func(topic *wire.FetchResponseTopic, index int32) partKey {
			for name, id := range ids {
				if string(topic.Name) == name || id == topic.TopicID {
					return partKey{name, index}
				}
			}
			return partKey{}
		}
		c := &sessionConsumer{at: map[partKey]int64{keys[0]: 0}, sent: map[partKey]int64{}, high: map[partKey]int64{}}
		returned, left := 0, 0
		for step := range 400 {
			k := keys[rng.IntN(len(keys))]
			switch rng.IntN(4) {
			case 0:
				conn.Call(9, harness.ProduceRequest(k.name, k.index, harness.Batch(-1, 0, 0, fmt.Sprint(step))), new(wire.ProduceResponse))
				logs[k]++
				continue
			case 1:
				if _, wanted := c.at[k]; !wanted {
					c.at[k] = 0
				} else if len(c.at) > 1 { // an empty fetch creates no session
					delete(c.at, k)
					delete(c.high, k)
				}
			}
			var resp wire.FetchResponse
			conn.Call(version, c.request(version >= 13, ids), &resp)
			if resp.ErrorCode != wire.CodeNone {
				t.Fatalf("version %d, step %d: %v", version, step, resp.ErrorCode)
			}
			c.id, c.epoch = resp.SessionID, c.epoch+1
			if c.id == 0 {
				t.Fatal("there is no session")
			}
			for i := range resp.Topics {
				for _, p := range resp.Topics[i].Partitions {
					k := named(&resp.Topics[i], p.PartitionIndex)
					c.high[k] = p.HighWatermark
					returned++
				}
			}
			for k := range c.at {
				if c.high[k] != logs[k] {
					t.Fatalf("version %d, step %d: the consumer believes that %v ends at %d, it does at %d", version,
						step, k, c.high[k], logs[k])
				}
				if rng.IntN(2) == 0 {
					c.at[k] = logs[k] // consumed
				}
			}
			left += len(c.at)
		}
		second := &sessionConsumer{at: map[partKey]int64{keys[0]: 0}}
		var other wire.FetchResponse
		conn.Call(version, second.request(version >= 13, ids), &other)
		if other.SessionID != 0 || other.ErrorCode != wire.CodeNone {
			t.Errorf("version %d: there is one slot, and a second session: %v", version, other.ErrorCode)
		}
		for _, x := range []struct {
			name      string
			id, epoch int32
			want      wire.ErrorCode
		}{
			{"another's", c.id ^ 1, c.epoch, wire.CodeFetchSessionIDNotFound},
			{"an old epoch", c.id, c.epoch - 1, wire.CodeInvalidFetchSessionEpoch},
			{"ended", c.id, -1, wire.CodeNone},
			{"after it is closed", c.id, c.epoch, wire.CodeFetchSessionIDNotFound},
		} {
			var resp wire.FetchResponse
			conn.Call(version, &wire.FetchRequest{ReplicaID: -1, SessionID: x.id, SessionEpoch: x.epoch}, &resp)
			if resp.ErrorCode != x.want || resp.SessionID != 0 {
				t.Errorf("version %d: %s: %v", version, x.name, resp.ErrorCode)
			}
		}
		if returned >= left {
			t.Errorf("version %d: responses had %d of %d requested partitions: none was omitted", version, returned, left)
		}
	}
}

// A consumer that repeats an unchanged fetch, because it cannot find the leader yet, does not make the broker spin. The
// session's other partitions are still served.
func TestRepeatedFetchErrorIsDelayed(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	conn := harness.Dial(t, b.Endpoint)
	conn.CreateTopic("t", 2)
	ask := wire.FetchRequest{ReplicaID: -1, MaxBytes: 1 << 20, MinBytes: 1, MaxWaitMs: 3_600_000,
		Topics: []wire.FetchRequestTopic{{Name: []byte("t")}}}
	for i, offset := range []int64{100, 0} { // the first is beyond the end
		ask.Topics[0].Partitions = append(ask.Topics[0].Partitions, wire.FetchRequestPartition{
			PartitionIndex: int32(i), FetchOffset: offset, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, PartitionMaxBytes: 1000})
	}
	fetch := func() (resp wire.FetchResponse) {
		t.Helper()
		conn.Call(12, &ask, &resp)
		ask.SessionID, ask.SessionEpoch, ask.Topics = resp.SessionID, ask.SessionEpoch+1, nil
		if len(resp.Topics) != 1 || resp.Topics[0].Partitions[0].ErrorCode != wire.CodeOffsetOutOfRange {
			t.Fatalf("%+v", resp)
		}
		return resp
	}
	fetch()
	for range 3 {
		begin := time.Now()
		fetch()
		if time.Since(begin) < 100*time.Millisecond {
			t.Errorf("it is repeated after %v", time.Since(begin))
		}
	}
	var produced wire.ProduceResponse
	harness.Dial(t, b.Endpoint).Call(9, harness.ProduceRequest("t", 1, harness.Batch(-1, 0, 0, "v")), &produced)
	if resp := fetch(); len(resp.Topics[0].Partitions) != 2 || len(resp.Topics[0].Partitions[1].Records) == 0 {
		t.Errorf("the other partition is kept waiting: %+v", resp)
	}
}
