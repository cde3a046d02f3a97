package clients

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// shareDeviations are the differences from Apache Kafka that testdata/shares.txt shows, as docs/reference/kafka-api.md
// lists them.
var shareDeviations = [][2]string{
	{"ShareGroupHeartbeat", "A member of a share group gets all partitions on the brokers that it fetches from, and those that have a backlog, so that it can take over from a slow member. If members lack some partitions, the heartbeat interval is at most 1 s. An old member epoch gets the current assignment instead of FENCED_MEMBER_EPOCH."},
	{"ShareFetch", "share.partition.max.record.locks limits the number of unfinished records. Kafka limits their distance from the start offset, so one slow record stalls its partition."},
	{"ShareFetch", "Transaction markers and records below the log start offset are never acquired. A fetch for an unknown share group returns no records instead of UNKNOWN_SERVER_ERROR."},
	{"ShareAcknowledge", "A rejected record stays unfinished until its dead letter is written, and a copied record keeps its headers. Kafka drops the record if the dead-letter topic is missing. A group's dead-letter topic is refused when it is set if it lacks the prefix or does not accept dead letters."},
	{"DescribeShareGroupOffsets", "The start offset is stored before the first record is delivered, and is current after each acknowledgement. Lag is never negative."},
	{"AlterShareGroupOffsets", "A reset applies to the next member even while an old share session is open. An offset beyond the end of the log moves to the end."},
}

// TestShareScenarios runs testdata/shares.txt. A line "= NAME PARTITIONS" starts a scenario, with a topic and a share
// group of that name that starts at the earliest offset. Every other line is a step, with its result after "->" unless
// it just succeeds. A step of a member starts with the member's name.
func TestShareScenarios(t *testing.T) {
	text, err := os.ReadFile("testdata/shares.txt")
	if err != nil {
		t.Fatal(err)
	}
	to := startStreamBus(t)
	for _, scenario := range strings.Split(string(text), "\n= ")[1:] {
		steps := strings.Split(strings.TrimSpace(scenario), "\n")
		name, partitions, _ := strings.Cut(steps[0], " ")
		t.Run(name, func(t *testing.T) {
			q := &queue{t: t, to: to, name: name, members: map[string]*shareMember{}}
			q.id = q.createTopic(name, partitions, "")
			for _, line := range append([]string{"set share.auto.offset.reset=earliest"}, steps[1:]...) {
				line, _, _ = strings.Cut(line, " # ")
				step, want, _ := strings.Cut(line, " -> ")
				got := q.run(strings.Fields(step), want)
				for until := time.Now().Add(hangTimeout); step == "offsets" && got != want && time.Now().Before(until); {
					time.Sleep(5 * time.Millisecond) // some saves are not caused by a request
					got = q.run([]string{step}, want)
				}
				if got != want {
					t.Fatalf("%s: %q, want %q", step, got, want)
				}
			}
		})
	}
}

// queue is the state of one scenario.
type queue struct {
	t       *testing.T
	to      *target
	name    string
	id      [16]byte
	members map[string]*shareMember
}

// shareMember is a client with its own connection.
type shareMember struct {
	caseRunner
	epoch int32 // of its share session
}

func (q *queue) member(name string) *shareMember {
	if q.members[name] == nil {
		q.members[name] = &shareMember{caseRunner: caseRunner{target: q.to}}
		q.t.Cleanup(q.members[name].disconnect)
	}
	return q.members[name]
}

// build makes a request from the notation of the edge cases.
func (q *queue) build(format string, args ...any) kmsg.Request {
	s, err := parseStep(fmt.Sprintf(format, args...))
	if err != nil {
		q.t.Fatal(err)
	}
	req, err := requestBuilder{ids: map[string][16]byte{q.name: q.id}}.request(s, slices.Max(servedVersions(s.key)))
	if err != nil {
		q.t.Fatal(err)
	}
	return req
}

// send returns the response, and its first error code or "".
func (q *queue) send(member string, req kmsg.Request) (kmsg.Response, string) {
	resp, err := q.member(member).roundTrip(req)
	if err != nil {
		q.t.Fatal(err)
	}
	return resp, firstError(reflect.ValueOf(resp).Elem())
}

func firstError(v reflect.Value) (code string) {
	for i := 0; code == "" && v.Kind() == reflect.Slice && i < v.Len(); i++ {
		code = firstError(v.Index(i))
	}
	for i := 0; code == "" && v.Kind() == reflect.Struct && i < v.NumField(); i++ {
		if f := v.Field(i); strings.HasSuffix(v.Type().Field(i).Name, "ErrorCode") && f.Int() != 0 {
			return wire.ErrorCode(f.Int()).String()
		}
		code = firstError(v.Field(i))
	}
	return code
}

func (q *queue) admin(format string, args ...any) string {
	_, code := q.send("admin", q.build(format, args...))
	return code
}

func (q *queue) createTopic(name, partitions, configs string) [16]byte {
	resp, code := q.send("admin", q.build("CreateTopics {Topics: [{Topic: %s, NumPartitions: %s, ReplicationFactor: 1, Configs: [%s]}]}",
		name, partitions, configs))
	if code != "" {
		q.t.Fatal(code)
	}
	return resp.(*kmsg.CreateTopicsResponse).Topics[0].TopicID
}

func (q *queue) number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		q.t.Fatal(err)
	}
	return n
}

func (q *queue) run(words []string, want string) string {
	switch words[0] {
	case "set":
		key, value, _ := strings.Cut(words[1], "=")
		return q.admin("IncrementalAlterConfigs {Resources: [{ResourceType: 32, ResourceName: %s, Configs: [{Name: %s, Value: %s}]}]}",
			q.name, key, value)
	case "produce": // BATCHES RECORDS [PARTITION]
		return q.produce(q.number(words[1]), q.number(words[2]), append(words, "0")[3])
	case "reset":
		return q.admin("AlterShareGroupOffsets {GroupID: %s, Topics: [{Topic: %[1]s, Partitions: [{StartOffset: %s}]}]}", q.name, words[1])
	case "delete-records":
		return q.admin("DeleteRecords {Topics: [{Topic: %s, Partitions: [{Offset: %s}]}]}", q.name, words[1])
	case "add-partition":
		return q.admin("CreatePartitions {Topics: [{Topic: %s, Count: 2}]}", q.name)
	case "create-dead-letter-topic":
		q.createTopic("dlq."+q.name, "1", "{Name: errors.deadletterqueue.group.enable, Value: true}")
		return ""
	case "offsets": // START/LAG of each partition
		resp, code := q.send("admin", q.build("DescribeShareGroupOffsets {Groups: [{GroupID: %s}]}", q.name))
		for _, topic := range resp.(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics {
			for _, p := range topic.Partitions {
				code += fmt.Sprintf(" %d/%d", p.StartOffset, p.Lag)
			}
		}
		return strings.TrimSpace(code)
	}
	switch member := words[0]; words[1] {
	case "disconnect":
		q.member(member).disconnect()
		return ""
	case "heartbeat": // EPOCH; the result is the assignment
		resp, code := q.send(member, q.build("ShareGroupHeartbeat {GroupID: %s, MemberID: %s, MemberEpoch: %s, SubscribedTopicNames: [%[1]s]}",
			q.name, member, words[2]))
		if a := resp.(*kmsg.ShareGroupHeartbeatResponse).Assignment; a != nil {
			return strings.Trim(fmt.Sprint(a.TopicPartitions[0].Partitions), "[]")
		}
		return code
	default:
		return q.inSession(member, words[1] == "fetch", words[2:], want)
	}
}

func (q *queue) produce(batches, records int, partition string) (code string) {
	for ; batches > 0 && code == ""; batches-- {
		var b batch.Builder
		for range records {
			b.Add(time.Now(), nil, []byte("job"))
		}
		code = q.admin("Produce {Acks: -1, TimeoutMillis: 60000, Topics: [{Topic: %s, Partitions: [{Partition: %s, Records: 0x%x}]}]}",
			q.name, partition, []byte(b.Batch()))
	}
	return code
}

// inSession sends a ShareFetch, whose first argument is MaxRecords, or a ShareAcknowledge. The other arguments are
// options, and acknowledgements as FIRST-LAST:TYPE,….
func (q *queue) inSession(member string, fetch bool, args []string, want string) string {
	m := q.member(member)
	options := map[string]string{"epoch": fmt.Sprint(m.epoch), "batch": "500", "partition": "0", "exact": "0", "renewing": "0"}
	types := strings.NewReplacer("gap", "0", "accept", "1", "release", "2", "reject", "3", "renew", "4", "unknown", "5")
	var acks []string
	for _, arg := range args {
		if offsets, kinds, ok := strings.Cut(arg, ":"); ok {
			first, last, _ := strings.Cut(offsets, "-")
			acks = append(acks, fmt.Sprintf("{FirstOffset: %s, LastOffset: %s, AcknowledgeTypes: [%s]}", first, last, types.Replace(kinds)))
		} else if name, value, ok := strings.Cut(arg, "="); ok {
			options[name] = value
		} else {
			options[arg] = "1"
		}
	}
	fields := fmt.Sprintf("GroupID: %s, MemberID: %s, ShareSessionEpoch: %s, IsRenewAck: %s, "+
		"Topics: [{TopicID: %[1]s, Partitions: [{Partition: %[5]s, AcknowledgementBatches: [%s]}]}]",
		q.name, member, options["epoch"], options["renewing"], options["partition"], strings.Join(acks, ", "))
	if !fetch {
		resp, code := q.send(member, q.build("ShareAcknowledge {%s}", fields))
		if resp.(*kmsg.ShareAcknowledgeResponse).ErrorCode == 0 {
			m.epoch = int32(q.number(options["epoch"])) + 1
		}
		return code
	}
	wait := hangTimeout / 2
	if want == "nothing" {
		wait = 20 * time.Millisecond
	}
	got, result := q.send(member, q.build("ShareFetch {%s, MaxWaitMillis: %d, MaxRecords: %s, BatchSize: %s, ShareAcquireMode: %s}",
		fields, wait.Milliseconds(), args[0], options["batch"], options["exact"]))
	resp := got.(*kmsg.ShareFetchResponse)
	if resp.ErrorCode == 0 {
		m.epoch = int32(q.number(options["epoch"])) + 1
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			for _, a := range p.AcquiredRecords {
				result += fmt.Sprintf(" %d-%d#%d", a.FirstOffset, a.LastOffset, a.DeliveryCount)
			}
		}
	}
	if result == "" {
		return "nothing"
	}
	return strings.TrimSpace(result)
}
