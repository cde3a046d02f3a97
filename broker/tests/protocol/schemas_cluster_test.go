package protocol

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/victim"
	"github.com/streambus/streambus/internal/testsupport/tcpproxy"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// registryCluster is a cluster whose brokers reach each other through relays, and whose registries keep their URLs.
type registryCluster struct {
	*harness.Cluster
	registries []harness.RegistryClient
	isolated   atomic.Int32 // the ID of a broker whose traffic is held
	delayed    atomic.Int32 // the ID of a broker whose traffic is slow
}

func newRegistryCluster(t *testing.T, set ...string) *registryCluster {
	// a relay hides that a broker has exited, so the last one to stop would wait for it
	c := &registryCluster{Cluster: harness.NewCluster(t, harness.MemDir, slices.Concat(set, []string{"controlled.shutdown.enable=false"})...)}
	for from, port := range freeport.Find(t, 3) {
		var overrides []string
		for to, address := range c.Members.Peers() {
			if to != from {
				overrides = append(overrides, address+"="+c.relay(address, int32(from+1), int32(to+1)))
			}
		}
		url := fmt.Sprint("http://127.0.0.1:", port)
		c.Settings[from] = append(c.Settings[from], "web.listeners="+url, "inter.broker.address.overrides="+strings.Join(overrides, ","))
		c.registries = append(c.registries, harness.RegistryClient{T: t, URL: url})
	}
	return c
}

// relay returns an address that leads to another one, for the connections between two brokers.
func (c *registryCluster) relay(address string, brokers ...int32) string {
	gate := tcpproxy.Gate(func() bool {
		if slices.Contains(brokers, c.delayed.Load()) {
			time.Sleep(20 * time.Millisecond)
		}
		for slices.Contains(brokers, c.isolated.Load()) && c.T.Context().Err() == nil {
			time.Sleep(50 * time.Millisecond)
		}
		return true
	})
	return tcpproxy.Start(c.T, tcpproxy.Options{Dial: tcpproxy.To(address), Requests: gate, Responses: gate}).Addr()
}

// schemasLeader waits until _schemas has three in-sync replicas, and returns the index of its leader.
func (c *registryCluster) schemasLeader() (index int) {
	c.T.Helper()
	adm := kadm.NewClient(c.Client())
	defer adm.Close()
	testenv.Eventually(c.T, "_schemas is fully replicated", func() bool {
		topics, err := adm.ListTopics(c.T.Context(), "_schemas")
		p := topics["_schemas"].Partitions[0]
		index = int(p.Leader) - 1
		return err == nil && len(p.ISR) == 3 && index >= 0
	})
	return index
}

func idOf(t testing.TB, response string) int {
	var v struct{ ID int }
	if err := json.Unmarshal([]byte(response), &v); err != nil || v.ID == 0 {
		t.Errorf("no ID in %s: %v", response, err)
	}
	return v.ID
}

// createOn creates a topic with one partition on the broker with an index.
func createOn(t *testing.T, cl *kgo.Client, index int, topic string, validate bool) {
	t.Helper()
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(index + 1)}}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "confluent.value.schema.validation", Value: new(fmt.Sprint(validate))}}}}
	if made, err := create.RequestWith(t.Context(), cl); err != nil || made.Topics[0].ErrorCode != 0 {
		t.Fatal(made, err)
	}
}

// While _schemas has no leader, brokers serve and validate the schemas that they know, ask producers of others to retry
// (R6), and accept records for topics without validation (R14). No unclean election ends that (R11).
func TestSchemasWithoutLeader(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, harness.AnyWeb, "offsets.topic.replication.factor=1", "min.insync.replicas=1")
	ctx, cl := harness.Context(t), c.Client()
	c.Brokers[0].Registry().Want("POST /subjects/orders-value/versions", harness.AvroBody("R"), 0, `"id":1,`)
	leaderID := func() int32 {
		topics, err := kadm.NewClient(cl).ListTopics(ctx, "_schemas")
		if p, ok := topics["_schemas"].Partitions[0]; ok && err == nil {
			return p.Leader
		}
		return 0
	}
	testenv.Eventually(t, "_schemas has a leader", func() bool { return leaderID() > 0 })
	leader := int(leaderID()) - 1
	other := (leader + 1) % 3
	createOn(t, cl, other, "orders", true)
	createOn(t, cl, other, "plain", false)
	r := c.Brokers[other].Registry()
	r.Want("GET /schemas/ids/1", "", 0)
	c.Brokers[leader].Stop()
	testenv.Eventually(t, "_schemas has no leader", func() bool { return leaderID() < 0 })

	r.Want("GET /subjects/orders-value/versions/latest", "", 0, `"id":1,`)
	direct := c.Brokers[other].Client(kgo.MaxVersions(harness.MaxProduceVersion(9))).SeedBrokers()[0]
	for _, test := range []struct {
		topic string
		id    int
		want  error
	}{{"orders", 1, nil}, {"orders", 2, kerr.NotEnoughReplicas}, {"plain", 2, nil}} {
		req := kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{{Topic: test.topic,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: harness.Batch(-1, -1, -1, string(harness.FrameWithSchemaID(test.id)))}}}}}
		resp, err := req.RequestWith(ctx, direct)
		if err != nil || !errors.Is(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode), test.want) {
			t.Errorf("%+v: %+v, %v", test, resp, err)
		}
	}
	elect := kmsg.ElectLeadersRequest{ElectionType: 1, TimeoutMillis: 60_000, Topics: []kmsg.ElectLeadersRequestTopic{
		{Topic: "_schemas", Partitions: []int32{0}}, {Topic: "plain", Partitions: []int32{0}}}}
	if resp, err := elect.RequestWith(ctx, direct); err != nil || resp.Topics[0].Partitions[0].ErrorCode != kerr.PolicyViolation.Code ||
		resp.Topics[1].Partitions[0].ErrorCode != kerr.ElectionNotNeeded.Code {
		t.Errorf("unclean elections: %+v, %v", resp, err)
	}
	c.Start(leader)
	r.Want("POST /subjects/orders-value/versions", harness.AvroBody("R", "a?"), 0, `"id":2,`)
}

// A broker whose state of the registry lags still serves and validates what another broker has just acknowledged (R6).
func TestSchemasOnStaleBroker(t *testing.T) {
	t.Parallel()
	c := newRegistryCluster(t)
	c.StartAll()
	for _, r := range c.registries {
		r.Want("GET /schemas/ids/1", "", 40403)
	}
	var wg sync.WaitGroup
	for _, r := range c.registries { // all three try to create the topic
		wg.Go(func() {
			if code, response, err := r.Try("POST /subjects/first/versions", harness.SchemaBody(`"int"`)); code != 0 || idOf(t, response) != 1 {
				t.Error(code, response, err)
			}
		})
	}
	wg.Wait()
	leader := c.schemasLeader()
	stale := (leader + 1) % 3
	cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0))
	createOn(t, cl, stale, "orders", true)
	c.delayed.Store(int32(stale + 1))
	fields := []string{}
	for i := range 6 {
		fields = append(fields, fmt.Sprint("f", i, "?"))
		id := idOf(t, c.registries[leader].Want("POST /subjects/orders-value/versions", harness.AvroBody("R", fields...), 0))
		switch i % 3 {
		case 0:
			c.registries[stale].Want(fmt.Sprint("GET /schemas/ids/", id), "", 0)
		case 1:
			c.registries[stale].Want(fmt.Sprint("GET /subjects/orders-value/versions/", i+1), "", 0)
		default:
			if err := cl.ProduceSync(t.Context(), &kgo.Record{Value: harness.FrameWithSchemaID(id)}).FirstErr(); err != nil {
				t.Error(err)
			}
		}
	}
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Value: harness.FrameWithSchemaID(99)}).FirstErr(); !errors.Is(err, kerr.InvalidRecord) {
		t.Errorf("an unknown ID: %v", err)
	}
	c.registries[stale].Want("POST /subjects/orders-value/versions", harness.AvroBody("R", "required"), 409, "version 6")
	c.registries[stale].Want("DELETE /subjects/first", "", 0, "=[1]")
	c.Brokers[leader].WantLog("schema subject deleted", fmt.Sprint("audit.via_broker=", stale+1), "audit.listener=web")
	c.delayed.Store(0)
}

// registrars register and delete schemas through all brokers, and remember what was acknowledged.
type registrars struct {
	c     *registryCluster
	next  atomic.Int32
	mu    sync.Mutex
	names map[int]string // of the schema with each ID
	gone  map[int]bool   // IDs that were deleted permanently
}

// insist repeats a request through one broker after another until the outcome is certain.
func (r *registrars) insist(first int, request, body string) (code int, response string) {
	for i := first; r.c.T.Context().Err() == nil; i++ {
		if int32(i%3+1) != r.c.isolated.Load() {
			if code, response, err := r.c.registries[i%3].Try(request, body); err == nil && code/10000 != 5 {
				return code, response
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	return -1, ""
}

// round has 32 clients register three schemas each, and delete some of them. It calls fault in their midst.
func (r *registrars) round(fault func()) {
	t := r.c.T
	var wg sync.WaitGroup
	var done atomic.Int32
	for client := range 32 {
		wg.Go(func() {
			for i := range 3 {
				n := r.next.Add(1)
				name, subject := fmt.Sprint("R", n), fmt.Sprint("/subjects/shared", n%4)
				if n%3 == 0 {
					subject = fmt.Sprint("/subjects/own", n)
				}
				code, response := r.insist(client+i, "POST "+subject+"/versions", harness.AvroBody(name))
				if code != 0 {
					t.Errorf("%s: %d %s", name, code, response)
					return
				}
				id := idOf(t, response)
				r.mu.Lock()
				if other := r.names[id]; other != "" {
					t.Errorf("ID %d was assigned to %s and to %s", id, other, name)
				}
				r.names[id], r.gone[id] = name, n%3 == 0
				r.mu.Unlock()
				if n%3 == 0 { // a repetition finds it deleted
					r.insist(client, "DELETE "+subject, "")
					r.insist(client, "DELETE "+subject+"?permanent=true", "")
				}
				if done.Add(1) == 30 {
					wg.Go(fault)
				}
			}
		})
	}
	wg.Wait()
}

// startRegistrars starts the cluster.
func startRegistrars(c *registryCluster) *registrars {
	c.StartAll()
	r := &registrars{c: c, names: map[int]string{}, gone: map[int]bool{}}
	r.insist(0, "PUT /config", `{"compatibility":"NONE"}`)
	return r
}

// No ID is assigned twice and no acknowledged write is lost (R1 to R3), when the leader of _schemas loses power, and when
// all brokers do.
func TestSchemasSurvivePowerCuts(t *testing.T) {
	t.Parallel()
	c := newRegistryCluster(t)
	rng, disks := rand.New(rand.NewPCG(testenv.Seed(0), 0)), make([]*harness.CutDisk, 3)
	mount := func(i int, m *disk.Mem) {
		disks[i] = &harness.CutDisk{Inner: m, Rng: rand.New(rand.NewPCG(rng.Uint64(), 0))}
		c.Disks[i] = victim.Around(m, disks[i].Around)
	}
	powerCut := func(victims ...int) {
		for _, i := range victims {
			disks[i].Cut()
		}
		var wg sync.WaitGroup
		for _, i := range victims {
			mount(i, disks[i].Survivor())
			wg.Go(func() { c.Brokers[i].Stop() })
		}
		wg.Wait()
		for _, i := range victims {
			wg.Go(func() { c.Start(i) })
		}
		wg.Wait()
	}
	for i := range disks {
		mount(i, disk.NewMem())
	}
	r := startRegistrars(c)
	for range testenv.Size(1, 10) {
		leader := c.schemasLeader()
		r.round(func() { powerCut(leader) })
		r.round(func() { powerCut(0, 1, 2) })
	}
	r.verify()
}

// R1 to R3 also hold when the leader is cut off, and the isolated broker never denies that a schema exists (R6).
func TestSchemasSurviveIsolation(t *testing.T) {
	t.Parallel()
	c := newRegistryCluster(t)
	r := startRegistrars(c)
	for range testenv.Size(1, 10) {
		leader := c.schemasLeader()
		known := idOf(t, c.registries[leader].Want("POST /subjects/known/versions", harness.SchemaBody(`"int"`), 0))
		r.round(func() {
			c.isolated.Store(int32(leader + 1))
			defer c.isolated.Store(0)
			_, response := r.insist(0, "POST /subjects/late/versions", harness.AvroBody(fmt.Sprint("Late", r.next.Add(1))))
			for id, want := range map[int]int{known: 0, idOf(t, response): 50001} {
				if code, response, err := c.registries[leader].Try(fmt.Sprint("GET /schemas/ids/", id), ""); code != want || err != nil {
					t.Errorf("the isolated broker responds for ID %d with %d %s %v, want %d", id, code, response, err, want)
				}
			}
		})
	}
	r.verify()
}

// verify checks that every broker has exactly what was acknowledged.
func (r *registrars) verify() {
	c, t := r.c, r.c.T
	c.schemasLeader()
	for i, registry := range c.registries {
		registry.Want("GET /schemas/ids/999999", "", 40403) // it has caught up
		var all []struct {
			ID     int
			Schema string
		}
		if err := json.Unmarshal([]byte(registry.Want("GET /schemas?deleted=true", "", 0)), &all); err != nil {
			t.Fatal(err)
		}
		texts := map[int]string{}
		for _, v := range all {
			texts[v.ID] += v.Schema
		}
		for id, name := range r.names {
			if want := map[bool]string{false: harness.AvroRecord(name)}[r.gone[id]]; texts[id] != want {
				t.Errorf("broker %d has %q for ID %d, want %q", i+1, texts[id], id, want)
			}
		}
	}
}
