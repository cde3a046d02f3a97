package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files")

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// recorder is a conversation that keeps and prints its events.
type recorder struct {
	*conversation
	events []event
	out    bytes.Buffer
	p      *printer
}

func newRecorder() *recorder {
	k := &recorder{}
	k.p = &printer{w: bufio.NewWriter(&k.out), live: true, maxElements: 20}
	k.conversation = newConversation(1, "client:1", "broker:9092", 1<<20, func(e event) error {
		k.events = append(k.events, e)
		return k.p.event(e)
	})
	return k
}

func (k *recorder) sendRequest(t *testing.T, id int32, m wire.Message, version int16) {
	t.Helper()
	h := wire.RequestHeader{Version: version, CorrelationID: id, ClientID: "app", HasClientID: true}
	must(t, k.feed(noon.Add(time.Duration(id)*time.Millisecond), true, 0, wire.AppendRequestFrame(nil, h, m)))
}

func (k *recorder) sendResponse(t *testing.T, id int32, m wire.Message, version int16) {
	t.Helper()
	must(t, k.feed(noon.Add(time.Duration(id)*time.Millisecond+1500*time.Microsecond), false, 0,
		wire.AppendResponseFrame(nil, id, m, version)))
}

// records returns two batches followed by the start of a third.
func records() []byte {
	var b batch.Builder
	at := time.UnixMilli(1767355200000)
	b.Add(at, []byte("key"), []byte("value"))
	b.Add(at.Add(time.Second), nil, []byte("other"))
	one := b.Batch()
	one.Stamp(7, 3)
	all := append([]byte(nil), one...)
	marker := batch.EndTxnMarker(batch.Abort, 42, 1, 5, at)
	marker.Stamp(9, 3)
	all = append(all, marker...)
	return append(all, one[:30]...)
}

// fill sets every exported field to a non-default value.
func fill(v reflect.Value, name string) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), name)
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && f.Name != "RecordsSize" {
				fill(v.Field(i), f.Name)
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			text := []byte("bytes")
			if name == "Records" {
				text = records()
			}
			v.SetBytes(text)
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fill(v.Index(0), name)
		fill(v.Index(1), name)
	case reflect.Array:
		for i := range v.Len() {
			v.Index(i).SetUint(uint64(i + 1))
		}
	case reflect.String:
		v.SetString("text")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Float64:
		v.SetFloat(1.5)
	case reflect.Uint16:
		v.SetUint(5)
	default:
		v.SetInt(5)
	}
}

// Every key and version, with all fields set, decodes in both directions and prints as text and JSON.
func TestAllMessages(t *testing.T) {
	seen := 0
	for _, r := range wire.Codecs() {
		for version := r.Min; version <= r.Max; version++ {
			t.Run(fmt.Sprintf("%s %d", r.Key, version), func(t *testing.T) {
				k := newRecorder()
				k.p.all = true
				q, a := wire.NewRequest(r.Key), wire.NewResponse(r.Key)
				fill(reflect.ValueOf(q).Elem(), "")
				fill(reflect.ValueOf(a).Elem(), "")
				k.sendRequest(t, 1, q, version)
				k.sendResponse(t, 1, a, version)
				if len(k.events) != 2 || k.p.problems > 0 || k.events[1].Took != 1500*time.Microsecond {
					t.Fatalf("%d events: %s", len(k.events), k.out.String())
				}
				if n := strings.Count(k.out.String(), "\n"); n < 3 && reflect.TypeOf(q).Elem().NumField()+
					reflect.TypeOf(a).Elem().NumField() > 0 {
					t.Errorf("only %d lines: %s", n, k.out.String())
				}
				for i, e := range k.events {
					if _, err := json.Marshal(tree(e.Fields, i == 0, true)); err != nil {
						t.Error(err)
					}
				}
			})
			seen++
		}
	}
	if seen < 200 {
		t.Errorf("only %d keys and versions", seen)
	}
}

// story plays a short conversation that covers the notable cases.
func story(t *testing.T, k *recorder) {
	name := "orders"
	k.sendRequest(t, 1, wire.NewRequest(wire.KeyAPIVersions), 0)
	versions := wire.NewResponse(wire.KeyAPIVersions).(*wire.APIVersionsResponse)
	versions.APIKeys = []wire.Range{{Key: wire.KeyProduce, Min: 3, Max: 13}}
	k.sendResponse(t, 1, versions, 0)
	k.sendRequest(t, 2, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{Name: &name}}, AllowAutoTopicCreation: true}, 12)
	k.sendRequest(t, 3, &wire.ProduceRequest{Acks: -1, TimeoutMs: 30000, Topics: []wire.ProduceRequestTopic{{Name: []byte(name),
		Partitions: []wire.ProduceRequestPartition{{PartitionIndex: 2, Records: records()}}}}}, 9)
	produced := wire.NewResponse(wire.KeyProduce).(*wire.ProduceResponse)
	part := wire.ProduceResponsePartition{PartitionIndex: 2, ErrorCode: wire.CodeNotLeaderOrFollower, BaseOffset: -1}
	produced.Topics = []wire.ProduceResponseTopic{{Name: []byte(name), Partitions: []wire.ProduceResponsePartition{part}}}
	k.sendResponse(t, 3, produced, 9)
	k.sendRequest(t, 4, &wire.SASLAuthenticateRequest{AuthBytes: []byte("\x00alice\x00hunter2")}, 2)
	k.sendRequest(t, 5, &wire.ProduceRequest{Acks: 0}, 9)
	configs := wire.NewResponse(wire.KeyDescribeConfigs).(*wire.DescribeConfigsResponse)
	secret := "hunter2"
	configs.Results = []wire.DescribeConfigsResponseResult{{ResourceName: "0", Configs: []wire.DescribeConfigsResponseConfig{
		{Name: "ssl.keystore.password", Value: &secret}, {Name: "num.partitions", Value: &name}}}}
	k.sendRequest(t, 6, wire.NewRequest(wire.KeyDescribeConfigs), 4)
	k.sendResponse(t, 6, configs, 4)
	k.sendResponse(t, 99, produced, 9)
	must(t, k.feed(noon.Add(time.Second), true, 0, []byte("\x00\x00\x00\x0a\x00\x63\x00\x01\x00\x00\x00\x07\xff\xff")))
	must(t, k.feed(noon.Add(time.Second), true, 0, []byte("\x16\x03\x01\x02\x00\x01")))
	must(t, k.end(noon.Add(time.Second)))
}

func golden(t *testing.T, name, got string) {
	t.Helper()
	file := filepath.Join("testdata", name)
	if *rewrite {
		must(t, os.MkdirAll("testdata", 0o755))
		must(t, os.WriteFile(file, []byte(got), 0o644))
	}
	want, err := os.ReadFile(file)
	must(t, err)
	if got != string(want) {
		t.Errorf("%s differs (-rewrite updates it); got\n%s", file, got)
	}
}

func TestStory(t *testing.T) {
	for _, c := range []struct {
		file string
		set  func(*printer)
	}{{"story.txt", func(*printer) {}}, {"story.jsonl", func(p *printer) { p.json = true }}} {
		k := newRecorder()
		c.set(k.p)
		story(t, k)
		if strings.Contains(k.out.String(), "hunter2") {
			t.Errorf("%s shows a password", c.file)
		}
		golden(t, c.file, k.out.String())
	}
}

// Decoding does not depend on chunk boundaries.
func TestChunkBoundaries(t *testing.T) {
	var whole []byte
	for id := range int32(20) {
		h := wire.RequestHeader{CorrelationID: id}
		whole = wire.AppendRequestFrame(whole, h, wire.NewRequest(wire.KeyListGroups))
	}
	for size := 1; size < 60; size++ {
		k := newRecorder()
		for at := 0; at < len(whole); at += size {
			must(t, k.feed(noon, true, 0, whole[at:min(at+size, len(whole))]))
		}
		if len(k.events) != 20 || k.events[19].Correlation != 19 || len(k.sides[0].buf) != 0 {
			t.Fatalf("pieces of %d: %d events, %d bytes left", size, len(k.events), len(k.sides[0].buf))
		}
	}
}

// After a gap, decoding resumes at the next chunk that starts with a frame.
func TestResyncAfterGap(t *testing.T) {
	k := newRecorder()
	frame := wire.AppendRequestFrame(nil, wire.RequestHeader{CorrelationID: 5, ClientID: "app", HasClientID: true},
		wire.NewRequest(wire.KeyListGroups))
	must(t, k.feed(noon, true, 0, frame[:6]))
	must(t, k.feed(noon, true, 100, []byte("the rest of something large")))
	must(t, k.feed(noon, true, 0, frame))
	must(t, k.end(noon))
	want := "lost request unanswered"
	if got := kinds(k.events); got != want {
		t.Errorf("%s, want %s", got, want)
	}
	k = newRecorder() // responses resynchronize by correlation ID
	k.sendRequest(t, 8, wire.NewRequest(wire.KeyListGroups), 0)
	must(t, k.feed(noon, false, 1, []byte("garbage, and enough of it")))
	k.sendResponse(t, 8, wire.NewResponse(wire.KeyListGroups), 0)
	must(t, k.end(noon))
	if got := kinds(k.events); got != "request lost response" {
		t.Errorf("%s", got)
	}
}

func kinds(all []event) string {
	var k []string
	for _, e := range all {
		k = append(k, e.Kind)
	}
	return strings.Join(k, " ")
}

// Unanswered requests use bounded memory.
func TestPendingRequestsAreBounded(t *testing.T) {
	k := newRecorder()
	k.emit = func(event) error { return nil }
	q := wire.NewRequest(wire.KeyListGroups)
	for id := range int32(3 * maxPending) {
		k.sendRequest(t, id, q, 0)
		if id%2 == 0 {
			k.sendResponse(t, id, wire.NewResponse(wire.KeyListGroups), 0)
		}
	}
	if len(k.pending) > maxPending || len(k.order) > 2*maxPending {
		t.Errorf("%d pending, %d in order", len(k.pending), len(k.order))
	}
	if _, ok := k.pending[3*maxPending-1]; !ok {
		t.Error("the newest request was evicted")
	}
}

// A broker rejects an unknown ApiVersions version in version 0.
func TestOldAPIVersions(t *testing.T) {
	k := newRecorder()
	a := wire.NewResponse(wire.KeyAPIVersions).(*wire.APIVersionsResponse)
	a.ErrorCode = wire.CodeUnsupportedVersion
	k.sendRequest(t, 1, wire.NewRequest(wire.KeyAPIVersions), 4)
	k.sendResponse(t, 1, a, 0)
	if e := k.events[1]; e.Version != 0 || e.Problem != "" || !strings.Contains(k.out.String(), "UNSUPPORTED_VERSION") {
		t.Errorf("%+v\n%s", e, k.out.String())
	}
}

// Topic IDs are printed in Kafka's format.
func TestTopicID(t *testing.T) {
	k := newRecorder()
	k.sendRequest(t, 1, &wire.ProduceRequest{Acks: 1, Topics: []wire.ProduceRequestTopic{{TopicID: wire.UUID{0xfb, 15: 1}}}}, 13)
	if out := k.out.String(); !strings.Contains(out, "TopicID -wAAAAAAAAAAAAAAAAAAAQ") {
		t.Error(out)
	}
}

// Salts and salted passwords are redacted.
func TestAlterSCRAM(t *testing.T) {
	k := newRecorder()
	k.sendRequest(t, 1, &wire.AlterUserSCRAMCredentialsRequest{Upsertions: []wire.AlterUserSCRAMCredentialsRequestUpsertion{
		{Name: "alice", Mechanism: 1, Iterations: 4096, Salt: []byte("pepper"), SaltedPassword: []byte("hunter2")}}}, 0)
	if out := k.out.String(); strings.Contains(out, "hunter2") || strings.Contains(out, "pepper") || !strings.Contains(out, "alice") {
		t.Error(out)
	}
}

func TestCorruptRecords(t *testing.T) {
	b := records()
	b[70] ^= 1
	k := newRecorder()
	k.sendRequest(t, 1, &wire.ProduceRequest{Acks: 1,
		Topics: []wire.ProduceRequestTopic{{Name: []byte("x"), Partitions: []wire.ProduceRequestPartition{{Records: b}}}}}, 9)
	if out := k.out.String(); !strings.Contains(out, "CRC mismatch") {
		t.Error(out)
	}
	b[16] = 1 // an old format
	k = newRecorder()
	k.sendRequest(t, 1, &wire.ProduceRequest{Topics: []wire.ProduceRequestTopic{{Partitions: []wire.ProduceRequestPartition{{Records: b}}}}}, 9)
	if out := k.out.String(); !strings.Contains(out, batch.ErrMagic.Error()) {
		t.Error(out)
	}
}

// An output error stops decoding.
func TestOutputErrorStopsDecoding(t *testing.T) {
	want := errors.New("full")
	c := newConversation(1, "", "", 100, func(event) error { return want })
	if err := c.feed(noon, true, 0,
		wire.AppendRequestFrame(nil, wire.RequestHeader{}, wire.NewRequest(wire.KeyListGroups))); !errors.Is(err, want) {
		t.Error(err)
	}
}

// No input causes a panic, and the buffers never exceed the bytes received.
func FuzzFeed(f *testing.F) {
	f.Add(wire.AppendRequestFrame(nil, wire.RequestHeader{}, wire.NewRequest(wire.KeyListGroups)),
		wire.AppendResponseFrame(nil, 0, wire.NewResponse(wire.KeyListGroups), 0), uint8(3), true)
	q := &wire.ProduceRequest{Acks: 1,
		Topics: []wire.ProduceRequestTopic{{Name: []byte("x"), Partitions: []wire.ProduceRequestPartition{{Records: records()}}}}}
	f.Add(wire.AppendRequestFrame(nil, wire.RequestHeader{Version: 9}, q), []byte("\x00\x00\x00\x04\x00\x00\x00\x00"), uint8(40), false)
	f.Fuzz(func(t *testing.T, requests, responses []byte, size uint8, asJSON bool) {
		var out bytes.Buffer
		p := &printer{w: bufio.NewWriter(&out), json: asJSON, all: size%2 == 0, maxElements: 3}
		c := newConversation(1, "a", "b", 1<<16, p.event)
		step := int(size) + 1
		for at := 0; at < max(len(requests), len(responses)); at += step {
			for i, b := range [][]byte{requests, responses} {
				lost := int64(0)
				if at/step%17 == 16 {
					lost = 1
				}
				must(t, c.feed(noon, i == 0, lost, b[min(at, len(b)):min(at+step, len(b))]))
				if held := len(c.sides[i].buf); held > at+step {
					t.Fatalf("%d bytes buffered after receiving %d", held, at+step)
				}
			}
		}
		must(t, c.end(noon))
	})
}
