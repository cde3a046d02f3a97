package clients

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// formatter prints a response so that two brokers' responses compare equal. It replaces broker-specific values (IDs,
// times, addresses, messages) with placeholders, sorts lists, and omits fields at their default, except error codes.
type formatter struct {
	names    *strings.Replacer        // maps the run's and the case's names back to those in the table
	topics   map[[16]byte]string      // topic names as in the table, by ID
	requests string                   // the case's requests; names in them belong to the case
	note     func(name, value string) // receives every field that a later step may refer to
}

func (t formatter) response(r kmsg.Response) string { return t.structure(reflect.ValueOf(r).Elem()) }

func (t formatter) structure(v reflect.Value) string {
	plain := reflect.New(v.Type()).Elem()
	setDefaults(plain)
	var parts []string
	for i := range v.NumField() {
		name, f := v.Type().Field(i).Name, v.Field(i)
		if omittedFields[name] || omittedFields[v.Type().Name()+"."+name] {
			continue
		}
		text := t.value(name, f)
		if code := v.FieldByName("ErrorCode"); name == "ErrorMessage" && code.IsValid() && code.IsZero() {
			continue // "NONE", or nothing
		}
		switch {
		case name == "ErrorCode":
			text = wire.ErrorCode(f.Int()).String()
		case reflect.DeepEqual(f.Interface(), plain.Field(i).Interface()), text == "[]" && f.Kind() == reflect.Slice &&
			(f.Len() > 0 || name == "AbortedTransactions"), name == "ErrorMessage" && text == `""`:
			continue
		case brokerSpecific[name], brokerSpecific[v.Type().Name()+"."+name]:
			text = "…"
		case name == "ProducerID" && f.Int() >= 0:
			text = "id"
		}
		parts = append(parts, name+": "+text)
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// omittedFields are not part of the response, or are transient.
var omittedFields = map[string]bool{"Version": true, "UnknownTags": true, "ThrottleMillis": true,
	"DescribeQuorumResponseTopicPartition.LeaderEpoch": true}

// brokerSpecific fields hold a broker's own messages, addresses, counters or sizes.
var brokerSpecific = map[string]bool{"ErrorMessage": true, "Host": true, "Port": true, "ClusterID": true, "Dir": true, "Documentation": true,
	"SessionID": true, "FinalizedFeaturesEpoch": true, "TotalBytes": true, "UsableBytes": true, "Size": true, "LogEndOffset": true,
	"DescribeQuorumResponseTopicPartition.HighWatermark": true,
	// covered by DescribeConfigs
	"CreateTopicsResponseTopic.Configs": true,
	// KIP-848 epochs: Kafka assigns in rounds, and sometimes takes two
	"MemberEpoch": true, "Epoch": true, "AssignmentEpoch": true}

func (t formatter) value(name string, v reflect.Value) string {
	if v.Kind() == reflect.Pointer {
		if v.IsNil() {
			return "null"
		}
		v = v.Elem()
	}
	switch v.Kind() {
	case reflect.Struct:
		return t.structure(v)
	case reflect.Slice:
		if v.Type().Elem().Kind() != reflect.Uint8 {
			return t.list(v)
		}
		if name == "RecordBatches" {
			return formatRecords(v.Bytes())
		}
		return t.text(string(v.Bytes()))
	case reflect.Array:
		return t.topicID(v.Interface().([16]byte))
	case reflect.String:
		t.note(name, v.String())
		return t.text(v.String())
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		t.note(name, strconv.FormatInt(v.Int(), 10))
		if v.Int() > 1_600_000_000_000 && v.Int() < 4_000_000_000_000 {
			return "time"
		}
	}
	return fmt.Sprint(v.Interface())
}

// list sorts its elements and omits those of other cases.
func (t formatter) list(v reflect.Value) string {
	if v.IsNil() {
		return "null"
	}
	all := []string{}
	for i := range v.Len() {
		if !t.foreign(v.Index(i)) {
			all = append(all, t.value("", v.Index(i)))
		}
	}
	all = slices.DeleteFunc(all, nameOnly.MatchString)
	slices.Sort(all)
	return "[" + strings.Join(all, ", ") + "]"
}

// nameOnly matches a topic without partitions, which Kafka omits from some responses.
var nameOnly = regexp.MustCompile(`^\{(Topic|TopicID): [^,]*\}$`)

func (t formatter) foreign(v reflect.Value) bool {
	if v.Kind() != reflect.Struct {
		return false
	}
	for _, name := range []string{"Group", "Topic", "TransactionalID", "User"} {
		f := v.FieldByName(name)
		if f.Kind() == reflect.Pointer {
			f = f.Elem()
		}
		if f.Kind() == reflect.String && f.String() != "" {
			told := t.names.Replace(f.String())
			return !strings.HasPrefix(told, "my-") && !strings.HasPrefix(told, "our-") && !strings.Contains(t.requests, told)
		}
	}
	return false
}

func (t formatter) topicID(id [16]byte) string {
	if id == ([16]byte{}) {
		return "none"
	}
	if name, ok := t.topics[id]; ok {
		return name
	}
	return "id"
}

// generatedID matches broker-generated IDs: UUIDs in either encoding, and random member IDs.
var generatedID = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|^[A-Za-z0-9_-]{22}$|[A-Z2-7]{26}`)

func (t formatter) text(s string) string {
	s = generatedID.ReplaceAllString(t.names.Replace(s), "uuid")
	if s != "" && strings.IndexFunc(s, func(r rune) bool { return r < ' ' || r == '"' || r > '~' }) < 0 {
		return s
	}
	return strconv.Quote(s)
}

// formatRecords prints the offset ranges of the batches.
func formatRecords(b []byte) string {
	var all []string
	for len(b) >= 61 {
		base, size := binary.BigEndian.Uint64(b), 12+int(binary.BigEndian.Uint32(b[8:]))
		attributes, last := binary.BigEndian.Uint16(b[21:]), binary.BigEndian.Uint32(b[23:])
		text := fmt.Sprintf("%d to %d", base, base+uint64(last))
		if attributes != 0 {
			text += fmt.Sprintf(" attributes %#x", attributes)
		}
		all = append(all, text)
		b = b[min(size, len(b)):]
	}
	return "[" + strings.Join(all, ", ") + "]"
}
