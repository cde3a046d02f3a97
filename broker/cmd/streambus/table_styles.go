package main

import (
	"fmt"
	"reflect"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/recovery/restore"
	"github.com/streambus/streambus/engine/repair"
)

// style is how a field of the JSON output appears in a table.
type style struct {
	heading string           // default: the field's JSON name in capitals
	text    func(any) string // formats a known value as one word
	bytes   bool             // a terminal shows the value with a unit

	// These apply if the table is too wide for the terminal.
	omitZero bool // hide the column if all values are empty, 0 or false
	caption  bool // if all rows have the same value, print it once, above the table
	omit     int  // the order in which columns are omitted, from 1; 0 is never
}

// styles holds the styles of each type of row, by JSON name. Those names are stable, so Kafka's terms are applied here.
var styles = map[reflect.Type]map[string]style{
	reflect.TypeFor[admin.Node](): {
		"host": {omit: 2}, "port": {omit: 1}, "rack": {omit: 4}, "state": {text: kafkaTerm},
		"votes": {heading: "VOTER", omit: 3}, "controller": {omit: 5},
		"leads": {heading: "LEADERS"}, "copies": {heading: "REPLICAS"},
		"behind": {heading: "OUT-OF-SYNC", omitZero: true}, "disk": {heading: "DISK-USED", text: asPercent},
		"cordoned": {omitZero: true}, "demoted": {omitZero: true},
	},
	reflect.TypeFor[admin.QuorumMember](): {"state": {text: kafkaTerm}},
	reflect.TypeFor[admin.Broker]():       {"cluster": {caption: true}},
	reflect.TypeFor[admin.LogDir](): {
		"dir": {heading: "LOG-DIR", caption: true}, "bytes": {heading: "LOG-BYTES", bytes: true},
		"total": {heading: "TOTAL-BYTES", bytes: true}, "usable": {heading: "USABLE-BYTES", bytes: true},
	},
	reflect.TypeFor[admin.OldCopy](): {"partition": {omit: 1}, "since": {omit: 2}, "expires": {omit: 3}, "bytes": {bytes: true}},
	reflect.TypeFor[admin.OldCopyContents](): {
		"broker": {caption: true}, "state": {caption: true}, "path": {caption: true}, "corrupt": {omitZero: true}, "oldest": {omit: 1},
	},
	reflect.TypeFor[admin.Assignment]():   {"before": {heading: "OLD-REPLICAS"}, "replicas": {heading: "NEW-REPLICAS"}},
	reflect.TypeFor[admin.Result]():       {"done": {heading: "RESULT", text: kafkaTerm}},
	reflect.TypeFor[admin.AlteredQuota](): {"entity": {caption: true}, "done": {heading: "RESULT"}},
	reflect.TypeFor[admin.Setting](): {
		"resource": {caption: true}, "source": {omit: 2}, "read_only": {omitZero: true, omit: 1},
		"hidden": {heading: "SENSITIVE", omitZero: true},
	},
	reflect.TypeFor[admin.ACL](): {"principal": {caption: true}, "host": {caption: true}, "pattern": {caption: true}},

	reflect.TypeFor[admin.Topic](): {
		"replication": {heading: "REPLICATION-FACTOR"}, "internal": {omitZero: true}, "id": {heading: "TOPIC-ID", omit: 1},
	},
	reflect.TypeFor[admin.Partition](): {
		"topic": {caption: true}, "epoch": {omit: 1}, "start": {heading: "START-OFFSET", omit: 2}, "end": {heading: "END-OFFSET"},
	},
	reflect.TypeFor[admin.Produced](): {"first": {heading: "FIRST-OFFSET"}, "last": {heading: "LAST-OFFSET"}},
	reflect.TypeFor[admin.Trimmed]():  {"start": {heading: "START-OFFSET"}},

	reflect.TypeFor[admin.Lag]():      lagStyles,
	reflect.TypeFor[admin.ShareLag](): lagStyles,
	reflect.TypeFor[admin.Member](): {
		"group": {caption: true}, "state": {caption: true}, "member": {heading: "CONSUMER-ID", omit: 1},
		"instance": {heading: "INSTANCE-ID", omitZero: true}, "client": {heading: "CLIENT-ID"}, "assigned": {heading: "ASSIGNMENT"},
		"strategy": {heading: "ASSIGNOR", caption: true},
	},
	reflect.TypeFor[admin.OffsetReset](): {
		"group": {caption: true}, "from": {heading: "CURRENT-OFFSET"}, "to": {heading: "NEW-OFFSET"},
	},
	reflect.TypeFor[admin.Redriven](): {
		"letter": {heading: "DEAD-LETTER"}, "time": {omit: 1}, "topic": {caption: true}, "key": {omitZero: true},
	},

	reflect.TypeFor[admin.ReversedTopic](): {"history": {heading: "EXPIRED"}, "bytes": {bytes: true}},
	reflect.TypeFor[admin.BucketTopic](): {
		"remote_bytes": {bytes: true}, "lag_bytes": {bytes: true}, "lag_seconds": {heading: "LAG-TIME", text: asDuration},
	},
	reflect.TypeFor[restore.Topic]():         {"bytes": {bytes: true}, "former_replicas": {heading: "REPLICATION-FACTOR"}},
	reflect.TypeFor[repair.Step]():           {"to": {heading: "NEW-NAME"}, "why": {heading: "REASON"}},
	reflect.TypeFor[broker.StalePartition](): {"whole": {heading: "ELIGIBLE-LEADERS"}, "here": {heading: "LOCAL-REPLICA"}},
	reflect.TypeFor[certificateRow]():        {"until": {heading: "EXPIRES"}, "signed_by": {heading: "ISSUER"}},
	reflect.TypeFor[decision]():              {"why": {heading: "REASON"}},
}

var lagStyles = map[string]style{
	"group": {caption: true}, "state": {caption: true}, "topic": {caption: true},
	"committed": {heading: "CURRENT-OFFSET"}, "end": {heading: "END-OFFSET", omit: 4},
	"member": {heading: "CONSUMER-ID", omit: 1}, "client": {heading: "CLIENT-ID", omit: 3}, "host": {omit: 2},
	"oldest_seconds": {heading: "OLDEST-AGE", text: asDuration},
	"dead_pending":   {heading: "DLQ-PENDING", omitZero: true}, "lost": {omitZero: true},
}

// kafkaTerm translates a state or a result of the JSON output.
func kafkaTerm(v any) string {
	switch v {
	case "here":
		return "live"
	case "away":
		return "fenced"
	case "turned_over":
		return "cut_over"
	}
	return fmt.Sprint(v)
}

func asPercent(v any) string { return fmt.Sprint(v, "%") }

// asDuration formats a number of seconds.
func asDuration(v any) string {
	seconds := reflect.ValueOf(v).Convert(reflect.TypeFor[float64]()).Float()
	return time.Duration(seconds * float64(time.Second)).Round(100 * time.Millisecond).String()
}
