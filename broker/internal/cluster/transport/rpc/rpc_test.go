package rpc

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// The samples set every field, so a field that is added, dropped or renamed changes a golden file.
var (
	partition = decisions.Partition{Topic: meta.UUID{7}, Index: 3}
	terms     = []decisions.Leadership{{Partition: partition, Epoch: 4, Until: 9}}
	proposal  = decisions.Proposal{Partition: partition, Epoch: 4, PartitionEpoch: 8, ISR: []int32{1, 2}}
	users     = []meta.ScramUpsert{
		{User: "alice", Mechanism: meta.ScramSHA256, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: []byte("hash")},
	}
	commits = []decisions.PointerCommit{{
		TierKey: meta.TierKey{Topic: meta.UUID{7}, Partition: 3}, Op: decisions.Extend, Epoch: 4,
		Base: meta.Stamp{Epoch: 3, Sequence: 8, Nonce: 77},
		Pointer: meta.Pointer{Manifest: meta.Stamp{Epoch: 4, Sequence: 9, Nonce: 78}, Start: 10, End: 20, LastEpoch: 2,
			Bytes: 1000, MaxTimestamp: 1700},
	}}
	broker = meta.Broker{
		ID: 2, Directory: meta.UUID{1}, Incarnation: meta.UUID{2}, Epoch: 17, PeerListener: "BROKERS", Rack: "a",
		Fenced: true, ShuttingDown: true,
		Endpoints: []meta.Endpoint{{Listener: "BROKERS", Host: "b2", Port: 9093, Protocol: "SSL"}},
		Features:  map[string]meta.Range{"group.version": {Min: 1, Max: 2}},
	}
	greeting = Greeting{
		Node: 2, Directory: meta.UUID{1}, Address: "b2:9093", Cluster: meta.UUID{3}, Leader: "b1:9093", Index: 42,
		ServerDirectories: []meta.UUID{{1}, {4}}, Now: time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC), QuorumGeneration: 5, HadLeader: true,
		Incarnation: meta.UUID{2}, Brokers: 3, Member: "b3:9093", Generation: 2, Steady: time.Date(2026, 1, 1, 3, 4, 5, 6, time.UTC),
		Agreed: time.Date(2026, 1, 3, 3, 4, 5, 6, time.UTC),
	}
	caller = Caller{
		Principal: "User:alice", Client: "app", Host: "127.0.0.1", Listener: "CLIENTS", Mechanism: "SCRAM-SHA-256",
		Broker: "2", Super: true, Bound: true, Groups: []string{"payments"},
	}
	spec = TopicSpec{
		Name: "__consumer_offsets", Partitions: 1, Replicas: 3, Settings: map[string]string{"cleanup.policy": "compact"},
		Internal: true, Assigned: [][]int32{{1, 2, 3}}, Holder: "User:alice",
	}
	index       = MetadataIndex{42}
	resignation = Resignation{Node: 2, Epoch: 17, All: FromLeaderships(terms), Shut: true}
	objections  = FromObjections([]decisions.Objection{{Leadership: terms[0], Diverges: 12}})
	shareKey    = ShareKey{Group: []byte("workers"), Topic: meta.UUID{7}, Partition: 3}
	shareState  = ShareState{LogEpoch: 4, Start: 10, Finished: 2, Lost: 6, Runs: []byte("runs"), DeadLetters: 7, Dropped: 8, LastDropped: 9}
)

// samples holds a request and a response of every call: each is a Message, or the bytes of a framed body.
var samples = map[int8][2]any{
	CallRaft:           {EncodeRaft(1, 2, "b1:9093", []byte("raft")), []byte(nil)},
	CallCommitPointers: {FromPointerCommits(commits), PointerResults{[]string{"stale"}, 42}},
	CallSuspectObjects: {ObjectNames{[]string{"topics/a"}}, Empty{}},
	CallLocalOffsets:   {TierPartition{meta.UUID{7}, 3}, LocalOffsets{10, 20}},
	CallGreet:          {greeting, greeting},
	CallRegister:       {FromBroker(broker), index},
	CallState: {BrokerState{Node: 2, Epoch: 17, Ready: true, Leave: true, Exhausted: true,
		Unreachable: []int32{3}, Overflow: 5, Corrupt: []Partition{{Topic: meta.UUID{1}, Index: 4}},
		Flushes: &Flushes{Period: 1e9, Latency: 4e8, Bytes: 4096, CPUWait: 1e8}}, BrokerStatus{Fenced: true}},
	CallAlterISR:    {AlterISR{Node: 2, Epoch: 17, All: []Proposal{FromProposal(proposal)}}, AlterISRResult{[]bool{true}}},
	CallForward:     {EncodeForward(caller, []byte("request")), EncodeForwardResult(42, []byte("response"))},
	CallProducerIDs: {Empty{}, ProducerIDBlock{First: 1000, End: 2000}},
	CallCreateTopic: {spec, index},
	CallServe:       {EncodeForward(caller, []byte("request")), []byte("response")},
	CallLoginSecret: {Empty{}, index},
	CallObserve:     {EncodeForward(caller, []byte("query")), []byte("report")},
	CallYield:       {FromLeaderships(terms), YieldResult{[]bool{true}}},
	CallResign:      {resignation, index},
	CallLeaveISR:    {resignation, index},
	CallFirstUsers:  {FromCredentials(users), FirstUsersResult{Made: true, Index: 42}},
	CallResume:      {FromLeaderships(terms), Empty{}},
	CallAwaitIndex:  {index, Empty{}},
	CallShareOpen:   {ShareOpen{shareKey, 4, 10}, ShareOpened{ShareDone, 1<<63 + 1, shareState}},
	CallShareSave:   {ShareSaves{{shareKey, 1<<63 + 1, 5, shareState}}, ShareResults{ShareDone, ShareFenced, ShareNotFound, ShareUnavailable}},

	CallFetchRange: {FetchRange{Topic: meta.UUID{7}, Index: 3, From: 10, End: 20}, []byte("batches")},
	CallInspectReplica: {InspectReplica{Topic: meta.UUID{7}, Index: 3, Verify: true},
		ReplicaReport{Intact: true, Verified: true, End: 20}},
	CallTransfer: {Transfer{From: resignation, To: 3}, index},

	CallDigest: {DigestRequest{meta.UUID{7}, 3, 4, 10, 20, 15, 1<<63 + 1, 25, true, true},
		Digest{Sum: 1<<63 + 2, Compacted: 12, Start: 5, Corrupt: true, Failure: "behind"}},
	CallDifference: {Difference{meta.UUID{7}, 3, 4, 1, []int32{2, 3}}, Empty{}},
	CallVerified:   {Verifications{{meta.UUID{7}, 3, 4, []int32{2, 3}}}, Empty{}},

	CallMembership:         {MembershipQuery{meta.UUID{7}, 3}, Membership{true, 2, 4}},
	CallConfirmReplacement: {Replacement{meta.UUID{7}, 3, 4, 2, "5", Prefix{20, 4, 25, 5}, true}, Confirmation{"5", true, "differ", true, true, true}},
	CallDisk: {DiskQuery{Sizes: true}, Disk{Total: 100, Used: 60, Reserve: 5, Other: 10, Sizes: []ReplicaSize{{meta.UUID{7}, 3, 50}},
		Ends: []ReplicaEnd{{meta.UUID{7}, 3, 20}}}},
	CallHandover: {Handover{4, []SyncClock{{meta.UUID{7}, 3, 2, time.Minute}}}, Handover{4, []SyncClock{{meta.UUID{7}, 3, 2, time.Second}}}},

	CallSharePending: {ShareGroup{shareKey.Group}, ShareKeys{shareKey}},
	CallShareProbe: {ShareProbes{{shareKey, 7, 2, 1_700_000_000_000}},
		ShareStatuses{{true, 20, 9, 1_700_000_000_000, time.Minute, 0.25, 7, 3}}},

	CallSurvey: {Survey{42, FromLeaderships(terms)}, FromLogs(terms, map[decisions.Leadership]decisions.Log{
		terms[0]: {Offline: true, LastEpoch: 3, Start: 10, End: 20, Committed: 15, Suspect: true, Partial: true, Short: true,
			LostHeld: true, Earlier: [3]decisions.EpochEnd{{Epoch: 2, End: 18}, {Epoch: 1, End: 16}, {Epoch: -1, End: 14}}}})},
	CallObject: {Objections{2, 17, objections}, Conflicts(objections)},
	CallSchemaFetch: {SchemaFetch{Topic: meta.UUID{7}, From: 5, Wait: true, Barrier: true},
		SchemaRecords{Batches: []byte("batches"), Next: 8, End: 9, Settled: true}},
	CallSchemaWrite: {SchemaWrite{Caller: caller, Op: "register", Subject: "orders-value", Version: 2, Value: `{"id":1}`,
		Permanent: true, Force: true, Import: true},
		SchemaResult{Code: 409, Message: "incompatible", Value: `{"id":1}`, Versions: []int32{1, 2}, End: 9}},
}

// declarations returns the call numbers and the type names in the package's source.
func declarations(t *testing.T) (calls map[string]int8, types []string) {
	t.Helper()
	calls = map[string]int8{}
	names, _ := filepath.Glob("*.go") // the pattern is valid
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.TypeSpec:
				if _, isInterface := n.Type.(*ast.InterfaceType); !isInterface {
					types = append(types, n.Name.Name)
				}
			case *ast.ValueSpec:
				if name := n.Names[0].Name; strings.HasPrefix(name, "Call") {
					number, err := strconv.ParseInt(n.Values[0].(*ast.BasicLit).Value, 10, 8)
					if err != nil {
						t.Fatalf("%s: %v", name, err)
					}
					calls[name] = int8(number)
				}
			}
			return true
		})
	}
	return calls, types
}

// TestGolden compares every call with its golden file, in both directions. The file has two lines: the request and the
// response, as JSON or as a quoted string. There is no flag to rewrite the files, because they are the released format.
func TestGolden(t *testing.T) {
	calls, _ := declarations(t)
	if files, _ := filepath.Glob("testdata/*.golden"); len(files) != len(calls) {
		t.Errorf("%d golden files for %d calls", len(files), len(calls))
	}
	for name, number := range calls {
		sample, ok := samples[number]
		if !ok {
			t.Errorf("%s has no sample", name)
			continue
		}
		var got []byte
		for _, body := range sample {
			m, isMessage := body.(Message)
			if !isMessage {
				got = fmt.Appendf(got, "%q\n", body)
				continue
			}
			got = append(append(got, Encode(m)...), '\n')
			decoded := reflect.New(reflect.TypeOf(m))
			if err := Decode(Encode(m), decoded.Interface().(Message)); err != nil || !reflect.DeepEqual(decoded.Elem().Interface(), m) {
				t.Errorf("%s: %+v decodes to %+v, %v", name, m, decoded.Elem(), err)
			}
		}
		file := fmt.Sprintf("testdata/call%02d.golden", number)
		if want, err := os.ReadFile(file); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s differs from %s (%v)\ngot:\n%swant:\n%s", name, file, err, got, want)
		}
	}
}

// TestEveryFieldIsPinned checks that every type of the package occurs in a sample, with every field set and tagged.
func TestEveryFieldIsPinned(t *testing.T) {
	seen := map[string]bool{}
	visit := func(path string, owner reflect.Type, f reflect.StructField) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name == "" {
			t.Errorf("%s has no explicit JSON name", path)
		}
		if owner.PkgPath() != reflect.TypeFor[Empty]().PkgPath() {
			t.Errorf("%s is a field of %v, which another package could rename", path, owner)
		}
	}
	walk(t, "Caller", reflect.ValueOf(caller), seen, visit) // it travels inside a framed body
	for _, sample := range samples {
		for _, body := range sample {
			if m, ok := body.(Message); ok {
				walk(t, reflect.TypeOf(m).Name(), reflect.ValueOf(m), seen, visit)
			}
		}
	}
	_, types := declarations(t)
	for _, name := range types {
		if !seen["rpc."+name] {
			t.Errorf("%s occurs in no golden file", name)
		}
	}
}

// walk calls visit for every struct field below v, records the types that it meets, and reports zero fields.
func walk(t *testing.T, path string, v reflect.Value, seen map[string]bool, visit func(string, reflect.Type, reflect.StructField)) {
	seen[v.Type().String()] = true
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			walk(t, path, v.Elem(), seen, visit)
		}
	case reflect.Slice, reflect.Array, reflect.Map:
		if v.Len() == 0 {
			t.Errorf("%s is empty in its sample", path)
		}
		for _, element := range v.Seq2() {
			walk(t, path, element, seen, visit)
		}
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[time.Time]() {
			return
		}
		for f, value := range v.Fields() {
			if f.Tag.Get("json") == "-" {
				continue
			}
			visit(path+"."+f.Name, v.Type(), f)
			if value.IsZero() {
				t.Errorf("%s.%s is zero in its sample", path, f.Name)
			}
			walk(t, path+"."+f.Name, value, seen, visit)
		}
	}
}

// TestConversions fails when a type of meta or decisions gets a field that its message does not carry.
func TestConversions(t *testing.T) {
	for _, c := range [][2]any{
		{broker, FromBroker(broker).Meta()},
		{terms, FromLeaderships(terms).Decisions()},
		{users, FromCredentials(users).Meta()},
		{[]decisions.Proposal{proposal}, AlterISR{All: []Proposal{FromProposal(proposal)}}.Proposals()},
	} {
		walk(t, fmt.Sprintf("%T", c[0]), reflect.ValueOf(c[0]), map[string]bool{}, func(string, reflect.Type, reflect.StructField) {})
		if !reflect.DeepEqual(c[0], c[1]) {
			t.Errorf("%+v comes back as %+v", c[0], c[1])
		}
	}
}

// TestFraming decodes the framed bodies, and every prefix of them that ends inside the header.
func TestFraming(t *testing.T) {
	raft, forward, result := samples[CallRaft][0].([]byte), samples[CallForward][0].([]byte), samples[CallForward][1].([]byte)
	if from, to, address, message, ok := DecodeRaft(raft); !ok || from != 1 || to != 2 || address != "b1:9093" || string(message) != "raft" {
		t.Errorf("DecodeRaft: %d, %d, %q, %q, %t", from, to, address, message, ok)
	}
	if got, request, err := DecodeForward(forward); err != nil || !reflect.DeepEqual(got, caller) || string(request) != "request" {
		t.Errorf("DecodeForward: %+v, %q, %v", got, request, err)
	}
	if index, response, ok := DecodeForwardResult(result); !ok || index != 42 || string(response) != "response" {
		t.Errorf("DecodeForwardResult: %d, %q, %t", index, response, ok)
	}
	for n := range len(raft) - len("raft") {
		if _, _, _, _, ok := DecodeRaft(raft[:n]); ok {
			t.Errorf("DecodeRaft accepts %d bytes", n)
		}
	}
	for n := range len(forward) - len("request") {
		if _, _, err := DecodeForward(forward[:n]); err == nil {
			t.Errorf("DecodeForward accepts %d bytes", n)
		}
	}
	if _, _, ok := DecodeForwardResult(result[:7]); ok {
		t.Error("DecodeForwardResult accepts 7 bytes")
	}
}
