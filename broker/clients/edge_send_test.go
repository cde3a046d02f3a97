package clients

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// target is a broker under test. Names with the prefix my- belong to one case, and names with our- are shared by a run.
// Both are made unique, so that cases are isolated and a broker can be reused.
type target struct {
	addr string
	run  string
	lags bool // metadata changes propagate asynchronously, as from Kafka's controller

	mu     sync.Mutex
	topics map[string][16]byte
}

func newTarget(addr string) *target {
	return &target{addr: addr, run: "r" + strconv.FormatInt(time.Now().UnixNano()/1e6%1e9, 36), topics: map[string][16]byte{}}
}

// sharedSetup runs before the first case, and no case changes what it creates. Its records are dated 1970, so retention
// is disabled.
const sharedSetup = `CreateTopics {Topics: [{Topic: our-one, NumPartitions: 1, ReplicationFactor: 1, Configs: [{Name: retention.ms, Value: -1}]}, {Topic: our-three, NumPartitions: 3, ReplicationFactor: 1}]}
	FindCoordinator {CoordinatorKeys: [our-group]}
	FindCoordinator {CoordinatorType: 1, CoordinatorKeys: [our-transaction]}
	Produce {Acks: -1, TimeoutMillis: 5000, Topics: [{Topic: our-one, Partitions: [{Records: $records}]}]}
	OffsetCommit {Group: our-group, Generation: -1, Topics: [{Topic: our-one, Partitions: [{Offset: 2, LeaderEpoch: 0, Metadata: note}]}]}`

// runAll runs all cases with bounded concurrency.
func runAll(t *testing.T, to *target) map[string]responses {
	t.Helper()
	for _, step := range lines(sharedSetup) {
		if answer, err := to.runCase(to.run+"world", []string{step}, newest); err != nil ||
			strings.Count(answer, "ErrorCode") != strings.Count(answer, "ErrorCode: NONE") {
			t.Fatalf("%s: %s, %v", step, answer, err)
		}
	}
	type job struct {
		ask     string
		number  int
		version int16
	}
	jobs := make(chan job)
	all := map[string]responses{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for j := range jobs {
				text, err := to.runCase(fmt.Sprintf("%sc%d-", to.run, j.number), lines(j.ask), j.version)
				if err != nil {
					t.Errorf("%s (last in version %d): %v", j.ask, j.version, err)
				}
				mu.Lock()
				for i, s := range all[j.ask] {
					if s.version == j.version {
						all[j.ask][i].text = text
					}
				}
				mu.Unlock()
			}
		})
	}
	number := 0
	for _, row := range edgeRows {
		for _, ask := range row.cases() {
			steps := lines(ask)
			last, err := parseStep(steps[len(steps)-1])
			if err != nil {
				t.Fatal(err)
			}
			in := servedVersions(last.key)
			if last.version != newest {
				in = []int16{last.version}
			}
			mu.Lock()
			if all[ask] != nil {
				t.Errorf("%s: duplicate case", ask)
			}
			for _, v := range in {
				all[ask] = append(all[ask], response{version: v})
			}
			mu.Unlock()
			for _, v := range in {
				number++
				jobs <- job{ask, number, v}
			}
		}
	}
	close(jobs)
	wg.Wait()
	return all
}

func lines(s string) []string { return strings.Split(strings.ReplaceAll(s, "\t", ""), "\n") }

// caseRunner sends the steps of one case.
type caseRunner struct {
	*target
	conn     net.Conn
	prefix   string
	vars     map[string]string
	requests string
}

// runCase returns the response to the last step.
func (to *target) runCase(mine string, steps []string, lastVersion int16) (string, error) {
	a := caseRunner{target: to, prefix: mine, vars: map[string]string{"long": strings.Repeat("x", 250)},
		requests: strings.Join(steps, "\n")}
	defer a.disconnect()
	var last string
	for i, line := range steps {
		s, err := parseStep(a.resolveNames(line))
		if err != nil {
			return "", err
		}
		switch {
		case i == len(steps)-1 && lastVersion != newest:
			s.version = lastVersion
		case s.version == newest:
			s.version = slices.Max(servedVersions(s.key))
		}
		if last, err = a.sendWithRetry(i+1, s); err != nil {
			return "", err
		}
		if to.lags && changesMetadata[s.key] && (i < len(steps)-1 || lastVersion == newest) {
			if err := a.barrier(fmt.Sprintf("barrier-%s%d", mine, i)); err != nil {
				return "", err
			}
		}
	}
	return last, nil
}

func (a *caseRunner) resolveNames(s string) string {
	return strings.ReplaceAll(strings.ReplaceAll(s, "my-", a.prefix), "our-", a.run+"-")
}

func (a *caseRunner) disconnect() {
	if a.conn != nil {
		a.conn.Close()
		a.conn = nil
	}
}

// hangTimeout limits every wait. It detects hangs and is not a performance assertion.
const hangTimeout = 2 * time.Minute

// retriable lists the transient errors that clients retry.
var retriable = []string{"COORDINATOR_LOAD_IN_PROGRESS", "COORDINATOR_NOT_AVAILABLE", "NOT_COORDINATOR", "CONCURRENT_TRANSACTIONS"}

// sendWithRetry retries a step while it fails with a retriable error.
func (a *caseRunner) sendWithRetry(number int, s step) (string, error) {
	until := time.Now().Add(hangTimeout)
	for {
		text, err := a.send(number, s)
		if err != nil || time.Now().After(until) {
			return text, err
		}
		soon := false
		for _, p := range retriable {
			soon = soon || strings.Contains(text, "ErrorCode: "+p)
		}
		if !soon {
			return text, nil
		}
		time.Sleep(20 * time.Millisecond)
	}
}

const closes = "closes the connection"

// send sends a request and formats its response. A connection closed by the broker counts as a response.
func (a *caseRunner) send(number int, s step) (string, error) {
	a.mu.Lock()
	ids := maps.Clone(a.topics)
	a.mu.Unlock()
	req, err := requestBuilder{a.vars, ids}.request(s, s.version)
	if err != nil {
		return "", err
	}
	resp, err := a.roundTrip(req)
	if errors.Is(err, io.EOF) || errors.Is(err, errReset) {
		a.disconnect()
		return closes, nil
	}
	if err != nil {
		return "", fmt.Errorf("%s/%d: %w", kmsg.NameForKey(s.key), s.version, err)
	}
	a.learn(resp)
	names := strings.NewReplacer(a.prefix, "my-", a.run+"-", "our-")
	a.mu.Lock()
	topics := map[[16]byte]string{}
	for name, id := range a.topics {
		topics[id] = names.Replace(name)
	}
	a.mu.Unlock()
	return formatter{names: names, topics: topics, requests: a.requests, note: func(name, value string) {
		a.vars[name], a.vars[fmt.Sprintf("%d.%s", number, name)] = value, value
	}}.response(resp), nil
}

var errReset = errors.New("reset")

func (a *caseRunner) roundTrip(req kmsg.Request) (kmsg.Response, error) {
	if a.conn == nil {
		conn, err := net.Dial("tcp", a.addr)
		if err != nil {
			return nil, err
		}
		a.conn = conn
	}
	if err := a.conn.SetDeadline(time.Now().Add(hangTimeout)); err != nil {
		return nil, err
	}
	if _, err := a.conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("odd")).AppendRequest(nil, req, 7)); err != nil {
		return nil, errReset
	}
	var size [4]byte
	if _, err := io.ReadFull(a.conn, size[:]); err != nil {
		if errors.Is(err, io.EOF) {
			return nil, io.EOF
		}
		var timeout net.Error
		if errors.As(err, &timeout) && timeout.Timeout() {
			return nil, err
		}
		return nil, errReset
	}
	body := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(a.conn, body); err != nil {
		return nil, err
	}
	body = body[4:]
	if req.IsFlexible() && req.Key() != 18 {
		body = body[1:] // no tags in the header
	}
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	return resp, resp.ReadFrom(body)
}

// learn records the IDs of created topics.
func (a *caseRunner) learn(r kmsg.Response) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r, ok := r.(*kmsg.CreateTopicsResponse); ok {
		for _, t := range r.Topics {
			if t.TopicID != ([16]byte{}) {
				a.topics[t.Topic] = t.TopicID
			}
		}
	}
}

// changesMetadata holds the API keys that Kafka's controller handles.
var changesMetadata = map[int16]bool{19: true, 20: true, 33: true, 37: true, 44: true, 45: true, 49: true, 51: true, 57: true}

// barrier creates a topic and waits until the broker serves it, which implies that it has all earlier changes.
func (a *caseRunner) barrier(topic string) error {
	create := kmsg.NewPtrCreateTopicsRequest()
	create.SetVersion(5)
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = topic, 1, 1
	create.Topics, create.TimeoutMillis = append(create.Topics, t), 5000
	if _, err := a.roundTrip(create); err != nil {
		return err
	}
	ask := kmsg.NewPtrListOffsetsRequest() // Metadata reports topics before they are usable
	ask.SetVersion(5)
	one, partition := kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
	one.Topic, partition.Timestamp = topic, -1
	one.Partitions = append(one.Partitions, partition)
	ask.Topics = append(ask.Topics, one)
	for until := time.Now().Add(hangTimeout); time.Now().Before(until); {
		resp, err := a.roundTrip(ask)
		if err != nil {
			return err
		}
		if resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode == 0 {
			return nil
		}
		time.Sleep(5 * time.Millisecond)
	}
	return fmt.Errorf("topic %s did not propagate to the broker", topic)
}
