package api

import (
	"errors"
	"fmt"
	"net"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// limitMemory gives the fixture a pool and a connection that draws on it.
func (f *fixture) limitMemory(bytes int64) {
	f.Memory = memory.NewPool(bytes)
	f.session = f.Session(listen.Peer{Remote: &net.TCPAddr{}, Listener: "PLAINTEXT"})
}

// inflate gives every array of a message n elements at one depth and one element elsewhere. Strings begin with prefix,
// and strings and int32s differ from element to element. It says whether there is an array at that depth.
func inflate(v reflect.Value, depth, n int, prefix string, index int) (found bool) {
	switch {
	case !v.CanSet():
	case v.Kind() == reflect.String:
		v.SetString(fmt.Sprint(prefix, index))
	case v.Type() == reflect.TypeFor[[]byte]():
		v.SetBytes(fmt.Append(nil, prefix, index))
	case v.Kind() == reflect.Int32 && index > 0:
		v.SetInt(int64(index))
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			found = inflate(v.Field(i), depth, n, prefix, index) || found
		}
	case v.Kind() == reflect.Slice:
		count := 1
		if found = depth == 0; found {
			count, prefix = n, "/"
		}
		v.Set(reflect.MakeSlice(v.Type(), count, count))
		for i := range count {
			found = inflate(v.Index(i), depth-1, n, prefix, index+i) || found
		}
	}
	return found
}

func liveHeap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// TestReservationsCoverResponses inflates each array of each request, below invalid names of a kilobyte that errors may
// quote. The heap that an unsent response keeps must be reserved, before and after it is encoded, and nothing may stay
// reserved once it is sent.
func TestReservationsCoverResponses(t *testing.T) {
	if testing.Short() {
		t.Skip("sequential requests and forced collections give the race detector nothing to find")
	}
	const elements, noise = 1000, 128 << 10
	f := newFixture(t)
	f.limitMemory(4 << 30) // so that no lease is exclusive, which would count as more than it has reserved
	responded := 0
	for _, served := range Served() {
		for depth := range 3 {
			m := wire.NewRequest(served.Key)
			if !inflate(reflect.ValueOf(m).Elem(), depth, elements, strings.Repeat("/", 1000), 0) {
				break
			}
			version := served.Max
			switch m := m.(type) {
			case *wire.ProduceRequest:
				m.Acks, version = 1, 12
			case *wire.FetchRequest:
				version = 12
			}
			frame := listen.NewRequestBuffer(frameOf(version, m))
			liveHeap() // pools are emptied by the second collection
			before := liveHeap()
			p, err := f.session.Serve(t.Context(), frame)
			if err != nil || p == nil {
				continue
			}
			responded++
			check := func(when string) {
				if kept, reserved := liveHeap()-before, f.Memory.Stats().Used; kept > reserved+noise {
					t.Errorf("%v, depth %d, %s: keeps %d bytes, has reserved %d", served.Key, depth, when, kept, reserved)
				}
			}
			check("handled")
			var o listen.Out
			if err := p.Finish(t.Context(), &o); err != nil {
				t.Fatal(err)
			}
			check("encoded")
			runtime.KeepAlive(frame)
			o.Discard()
			if f.Memory.Stats().Used != 0 {
				t.Fatalf("%v, depth %d: %+v after the response was sent", served.Key, depth, f.Memory.Stats())
			}
		}
	}
	if responded < 50 {
		t.Errorf("only %d requests got a response", responded)
	}
}

// A short request for a huge response closes its connection before the response is built, and leaves nothing reserved.
func TestRequestsBeyondTheMemoryLimitAreRefused(t *testing.T) {
	const pool = 4 << 20
	f := newFixture(t)
	f.create(t, "t")
	f.limitMemory(pool)
	configs := &wire.DescribeConfigsRequest{IncludeDocumentation: true}
	names, creations := new(wire.MetadataRequest), &wire.CreateTopicsRequest{ValidateOnly: true}
	for i := range 100_000 {
		names.Topics = append(names.Topics, wire.MetadataRequestTopic{Name: new(fmt.Sprint(i))})
	}
	for i := range 600 {
		configs.Resources = append(configs.Resources,
			wire.DescribeConfigsRequestResource{ResourceType: wire.ConfigResourceGroup, ResourceName: fmt.Sprint(i)})
		creations.Topics = append(creations.Topics, wire.CreateTopicsRequestTopic{Name: fmt.Sprint(i), NumPartitions: 1,
			ReplicationFactor: 1})
	}
	fetch := &wire.FetchRequest{ReplicaID: -1, Topics: []wire.FetchRequestTopic{{Partitions: make([]wire.FetchRequestPartition, 100_000)}}}
	for _, body := range [][]byte{frameOf(4, names), frameOf(4, configs), frameOf(7, creations), frameOf(12, fetch),
		producingTo(100_000, 100)} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := f.session.Serve(t.Context(), listen.NewRequestBuffer(body))
		runtime.ReadMemStats(&after)
		// The race detector makes sync.Pool drop items at random, which more than doubles the allocations.
		if allocated := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, memory.ErrTooLarge) ||
			allocated > 2*pool && !testenv.Race || f.Memory.Stats().Used != 0 {
			t.Errorf("key %d: %v; allocated %d bytes; %+v", body[1], err, allocated, f.Memory.Stats())
		}
	}
}

// A listing returns its slot, whether it is small or takes the exclusive lease.
func TestListingsReleaseSlots(t *testing.T) {
	f := newFixture(t)
	f.limitMemory(64 << 20)
	for _, groups := range []int{1, 1, 1, 1000, 1000} {
		p, err := f.session.Serve(t.Context(),
			listen.NewRequestBuffer(frameOf(5, &wire.DescribeGroupsRequest{Groups: strings.Fields(strings.Repeat("group ", groups))})))
		var o listen.Out
		if err != nil || p.Finish(t.Context(), &o) != nil {
			t.Fatal(err)
		}
		o.Discard()
		if f.Memory.Stats().Used != 0 || len(f.listings[wire.KeyDescribeGroups]) != 0 {
			t.Errorf("%d groups: %+v, %d slots are taken", groups, f.Memory.Stats(), len(f.listings[wire.KeyDescribeGroups]))
		}
	}
}

func TestSmallProducesAndFetchesNeedNoLease(t *testing.T) {
	f := newFixture(t)
	f.create(t, "t")
	f.limitMemory(64 << 20)
	fetch := &wire.FetchRequest{ReplicaID: -1, SessionEpoch: -1, MaxBytes: 1, Topics: []wire.FetchRequestTopic{
		{Name: []byte("t"), Partitions: make([]wire.FetchRequestPartition, 1)},
	}}
	for _, m := range []wire.Message{produceRequest("t", wire.UUID{}, "", false), fetch} {
		p, err := f.session.Serve(t.Context(), listen.NewRequestBuffer(frameOf(12, m)))
		if err != nil {
			t.Fatal(err)
		}
		lease := p.(*measured).lease
		if fetching, ok := p.(*measured).Pending.(*pendingFetch); ok {
			lease = fetching.memory.lease
		}
		var o listen.Out
		if err := p.Finish(t.Context(), &o); err != nil || lease != nil {
			t.Errorf("%v: lease %v, error %v", m.Key(), lease, err)
		}
		o.Discard()
	}
}

func TestRequestsDoNotPileUp(t *testing.T) {
	f := newFixture(t)
	f.limitMemory(1 << 20)
	for f.Memory.Account(nil).Lease(memory.Normal).TryResize(10_000) {
	}
	f.Memory.Account(nil).Lease(memory.Normal).TryResize(f.Memory.Largest())
	f.waitingBytes.Store(f.Memory.Largest())
	large := frameOf(5, &wire.DescribeGroupsRequest{Groups: []string{strings.Repeat("g", 10_000)}})
	if _, err := f.session.Serve(t.Context(), listen.NewRequestBuffer(large)); !errors.Is(err, errOverloaded) ||
		f.waitingBytes.Load() != f.Memory.Largest() {
		t.Errorf("%v; %d bytes wait", err, f.waitingBytes.Load())
	}
	if _, ok := f.do(t.Context(), frameOf(4, &wire.HeartbeatRequest{GroupID: "g"})); !ok {
		t.Error("a heartbeat is refused while the pool is full")
	}
}
