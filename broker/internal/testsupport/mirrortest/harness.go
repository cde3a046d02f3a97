// Package mirrortest holds the test scenarios of `streambus mirror`, so that the same ones run with StreamBus and with
// Apache Kafka as the source. Only tests import it.
package mirrortest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/overdue"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Source is a single broker that has SourceSettings and an authorizer, with User:ANONYMOUS as a superuser.
type Source struct {
	Addr     string // PLAINTEXT
	SASLAddr string // SASL_PLAINTEXT with SCRAM-SHA-512
}

// SourceSettings are broker settings that the source's topics inherit.
var SourceSettings = []string{"log.retention.ms=-1", "message.max.bytes=3000000", "log.cleaner.backoff.ms=200"}

// StartTarget starts an empty StreamBus broker with settings, and returns its address.
type StartTarget func(t *testing.T, settings ...string) string

// scenarioTimeout bounds a scenario that would otherwise hang.
const scenarioTimeout = 4 * time.Minute

// Run runs the named scenarios, or all, in parallel. They share the source, and each has its own target.
func Run(t *testing.T, source Source, start StartTarget, names ...string) {
	overdue.Unwatch(t) // each scenario has its own timeout
	for _, s := range scenarios {
		if len(names) > 0 && !slices.Contains(names, s.name) {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), scenarioTimeout)
			defer cancel()
			e := &env{T: t, ctx: ctx, prefix: s.name + ".", endpoints: source, start: start}
			e.source, e.target = e.connect(admin.Options{Brokers: []string{source.Addr}}), e.newTarget(s.target...)
			s.run(e)
		})
	}
}

// env is one scenario's pair of clusters. Its topics, groups and users begin with prefix.
type env struct {
	*testing.T
	ctx            context.Context
	prefix         string
	endpoints      Source
	start          StartTarget
	source, target *cluster

	mu    sync.Mutex
	notes []string
	rows  []admin.MirrorRow
}

type cluster struct {
	e    *env
	addr string
	*admin.Client
	adm *kadm.Client
}

func (e *env) newTarget(settings ...string) *cluster {
	return e.connect(admin.Options{Brokers: []string{e.start(e.T, settings...)}})
}

func (e *env) connect(o admin.Options) *cluster {
	o.Timeout = time.Minute
	client, err := admin.Connect(o)
	e.must(err)
	e.Cleanup(client.Close)
	c := &cluster{e: e, addr: o.Brokers[0], Client: client}
	c.adm = kadm.NewClient(c.client())
	return c
}

func (c *cluster) client(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(c.addr), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))...)
	c.e.must(err)
	c.e.Cleanup(client.Close)
	return client
}

func (e *env) must(err error) {
	e.Helper()
	if err != nil {
		e.Fatalf("%v\nnotes:\n%s", err, e.said())
	}
}

// eventually waits for a condition. Kafka applies metadata changes after it has acknowledged them.
func (e *env) eventually(what string, done func() bool) {
	e.Helper()
	for !done() {
		if e.ctx.Err() != nil {
			e.Fatalf("timed out waiting until %s\nnotes:\n%s", what, e.said())
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (e *env) said() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return strings.Join(e.notes, "\n")
}

func (e *env) wantNote(text string) {
	e.Helper()
	if !strings.Contains(e.said(), text) {
		e.Errorf("no note says %q:\n%s", text, e.said())
	}
}

// wantDifference requires that verification has failed, and that the error contains each text.
func (e *env) wantDifference(err error, texts ...string) {
	e.Helper()
	for _, text := range texts {
		if !errors.Is(err, admin.ErrMirrorDiffers) || !strings.Contains(err.Error(), text) {
			e.Fatalf("got %v, want a difference that says %q", err, text)
		}
	}
}

// options select the scenario's topics, or the given ones.
func (e *env) options(topics ...string) admin.MirrorOptions {
	if len(topics) == 0 {
		topics = []string{e.prefix + "*"}
	}
	return admin.MirrorOptions{Topics: topics, Until: true, Show: func(rows []admin.MirrorRow, notes []string) {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.rows, e.notes = rows, append(e.notes, notes...)
	}}
}

func (e *env) row(topic string) (row admin.MirrorRow) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if i := slices.IndexFunc(e.rows, func(r admin.MirrorRow) bool { return r.Topic == topic }); i >= 0 {
		row = e.rows[i]
	}
	return row
}

func (e *env) once(o admin.MirrorOptions) error { return e.target.Mirror(e.ctx, e.source.Client, o) }

func (e *env) cutover(o admin.MirrorOptions) error {
	_, err := e.target.Cutover(e.ctx, e.source.Client, o)
	return err
}

func (e *env) verify(o admin.MirrorOptions) error {
	_, err := e.target.VerifyMirror(e.ctx, e.source.Client, o)
	return err
}

// background runs a mirror until stop is called or the scenario ends.
func (e *env) background(o admin.MirrorOptions) (stop func()) {
	ctx, cancel := context.WithCancel(e.ctx)
	o.Until = false
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := e.target.Mirror(ctx, e.source.Client, o); err != nil {
			e.Error(err)
		}
	})
	stop = func() { cancel(); wg.Wait() }
	e.Cleanup(stop)
	return stop
}

// create creates a topic of one partition with KEY=VALUE settings, and returns its full name.
func (c *cluster) create(name string, settings ...string) string {
	c.e.Helper()
	name = c.e.prefix + strings.TrimPrefix(name, c.e.prefix)
	configs := map[string]*string{}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		configs[key] = &value
	}
	_, err := c.adm.CreateTopic(c.e.ctx, 1, 1, configs, name)
	c.e.must(err)
	c.e.eventually(name+" has a leader", func() bool { return c.span(name) == span{} })
	return name
}

func (c *cluster) delete(topic string) {
	c.e.Helper()
	_, err := c.adm.DeleteTopic(c.e.ctx, topic)
	c.e.must(err)
	c.e.eventually(topic+" is deleted", func() bool {
		all, err := c.adm.ListTopics(c.e.ctx)
		return err == nil && !all.Has(topic)
	})
}

// produce appends n records with the same key to partition 0.
func (c *cluster) produce(topic, key string, n int) {
	c.e.Helper()
	c.e.must(c.client().ProduceSync(c.e.ctx, records(topic, key, n)...).FirstErr())
}

func records(topic, key string, n int) []*kgo.Record {
	all := make([]*kgo.Record, n)
	for i := range all {
		all[i] = &kgo.Record{Topic: topic, Key: []byte(key), Value: fmt.Append(nil, key, i)}
	}
	return all
}

// span is the log start offset and the end offset of partition 0.
type span struct{ start, end int64 }

func (c *cluster) span(topic string) span {
	starts, _ := c.adm.ListStartOffsets(c.e.ctx, topic)
	ends, _ := c.adm.ListEndOffsets(c.e.ctx, topic)
	start, hasStart := starts.Lookup(topic, 0)
	end, hasEnd := ends.Lookup(topic, 0)
	if !hasStart || !hasEnd || start.Err != nil || end.Err != nil {
		return span{-1, -1}
	}
	return span{start.Offset, end.Offset}
}

func (c *cluster) wantSpan(topic string, start, end int64) {
	c.e.Helper()
	if got := c.span(topic); got != (span{start, end}) {
		c.e.Fatalf("%s has offsets %d..%d, want %d..%d\nnotes:\n%s", topic, got.start, got.end, start, end, c.e.said())
	}
}

func offsets(topic string, at int64) kadm.Offsets {
	var o kadm.Offsets
	o.AddOffset(topic, 0, at, -1)
	return o
}

func (c *cluster) deleteRecords(topic string, before int64) {
	c.e.Helper()
	deleted, err := c.adm.DeleteRecords(c.e.ctx, offsets(topic, before))
	c.e.must(errors.Join(err, deleted.Error()))
}

func (c *cluster) commit(group, topic string, at int64) {
	c.e.Helper()
	c.e.must(c.adm.CommitAllOffsets(c.e.ctx, c.e.prefix+group, offsets(topic, at)))
}

// committed returns -1 if the group has no offset.
func (c *cluster) committed(group, topic string) int64 {
	c.e.Helper()
	all, err := c.adm.FetchOffsets(c.e.ctx, c.e.prefix+group)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return -1
	}
	c.e.must(err)
	if o, ok := all.Lookup(topic, 0); ok {
		return o.At
	}
	return -1
}

func (c *cluster) wantCommitted(group, topic string, want int64) {
	c.e.Helper()
	if got := c.committed(group, topic); got != want {
		c.e.Fatalf("group %s is at %d, want %d\nnotes:\n%s", group, got, want, c.e.said())
	}
}

// read returns the first n committed records of partition 0 from an offset on.
func (c *cluster) read(topic string, from int64, n int) (all []*kgo.Record) {
	c.e.Helper()
	client := c.client(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(from)}}))
	for len(all) < n {
		fetches := client.PollFetches(c.e.ctx)
		c.e.must(fetches.Err())
		all = append(all, fetches.Records()...)
	}
	client.Close()
	return all[:n]
}

// setting returns the effective value of a topic setting, and whether the topic overrides it.
func (c *cluster) setting(topic, key string) (value string, override bool) {
	got, err := c.Settings(c.e.ctx, admin.Resource{Topic: topic}, true, key)
	if err != nil {
		return "", false
	}
	return got[0].Value, got[0].Source == "DYNAMIC_TOPIC_CONFIG"
}

func (c *cluster) wantSetting(topic, key, want string, wantOverride bool) {
	c.e.Helper()
	if value, override := c.setting(topic, key); value != want || override != wantOverride {
		c.e.Errorf("%s has %s=%s (override: %t), want %s (%t)", topic, key, value, override, want, wantOverride)
	}
}

// set overrides a topic setting, or removes the override if value is empty.
func (c *cluster) set(topic, key, value string) {
	c.e.Helper()
	set, unset := map[string]string{key: value}, []string(nil)
	if value == "" {
		set, unset = nil, []string{key}
	}
	_, err := c.AlterSettings(c.e.ctx, admin.Resource{Topic: topic}, set, unset, false)
	c.e.must(err)
	c.e.eventually(key+" has changed", func() bool {
		got, override := c.setting(topic, key)
		return override && got == value || !override && got != "" && value == ""
	})
}

func (e *env) allow(user, operation, resource, name string) admin.ACL {
	return admin.ACL{
		Principal: "User:" + e.prefix + user, Host: "*", Permission: "ALLOW",
		Operation: operation, Resource: resource, Name: name, Pattern: "LITERAL",
	}
}

func (c *cluster) has(a admin.ACL) bool {
	c.e.Helper()
	found, err := c.ACLs(c.e.ctx, a)
	c.e.must(err)
	return len(found) > 0
}

func (c *cluster) grant(acls ...admin.ACL) {
	c.e.Helper()
	_, err := c.CreateACLs(c.e.ctx, acls)
	c.e.must(err)
	c.e.eventually("the ACLs exist", func() bool { return c.has(acls[len(acls)-1]) })
}

func (c *cluster) revoke(a admin.ACL) {
	c.e.Helper()
	_, err := c.DeleteACLs(c.e.ctx, a)
	c.e.must(err)
	c.e.eventually("the ACL is deleted", func() bool { return !c.has(a) })
}
