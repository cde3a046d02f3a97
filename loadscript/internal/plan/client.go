package plan

import (
	"fmt"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/text"
)

// Fetch holds a consumer's fetch settings. A zero field keeps its default.
type Fetch struct {
	MinBytes       int           `json:"min_bytes,omitempty"`       // fetch.min.bytes
	MaxBytes       int           `json:"max_bytes,omitempty"`       // fetch.max.bytes
	PartitionBytes int           `json:"partition_bytes,omitempty"` // max.partition.fetch.bytes
	MaxWait        time.Duration `json:"max_wait_ns,omitempty"`     // fetch.max.wait.ms
	Rack           string        `json:"rack,omitempty"`            // client.rack
}

// Defaults are client settings from a properties file, for the flows that do not set their own. A zero field has no effect.
type Defaults struct {
	ProducerID      string
	Acks            string
	NoIdempotence   bool
	Compression     string
	Hash            Hash
	Linger          time.Duration
	NoLinger        bool // linger.ms is 0
	BatchBytes      int
	InFlight        int
	DeliveryTimeout time.Duration

	ConsumerID string
	Isolation  string
	Fetch      Fetch
}

// SmallestBatch returns the size of a batch that holds the flow's largest record.
func (p *Produce) SmallestBatch() int {
	size := p.Value.LargestSize() + BatchOverhead
	if k := p.Key.Value; k != nil {
		size += k.LargestSize()
	}
	for _, h := range p.Headers {
		size += len(h.Key) + h.Value.LargestSize()
	}
	return size
}

// DefaultMessageBytes is Kafka's default of max.message.bytes.
const DefaultMessageBytes = 1<<20 + 12

// MessageLimits returns the max.message.bytes that each topic needs whose largest record exceeds the default. It covers
// all scenarios, because a later one may use the topic of an earlier one.
func (p *Plan) MessageLimits() map[string]int {
	limits := map[string]int{}
	need := func(topic string, bytes int) {
		if bytes > DefaultMessageBytes {
			limits[topic] = max(limits[topic], bytes)
		}
	}
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		for j := range s.Produce {
			if f := &s.Produce[j]; f.SmallestBatch() > DefaultMessageBytes {
				need(f.Topic.Name, f.BatchBytes)
			}
		}
		for _, f := range s.Consume {
			// A copy of a record gains headers.
			copied := limits[f.Topic.Name] + BatchOverhead
			if f.Process != nil {
				need(f.Process.To.Name, max(copied, f.Process.smallestBatch()))
			}
			if f.Share != nil && f.Share.DeadLetter != nil {
				need(f.Share.DeadLetter.Name, copied)
			}
		}
	}
	return limits
}

// Defaults of the fetch settings, as in Kafka's Java client, and the limits of the client settings.
const (
	DefaultFetchBytes = 50 << 20
	DefaultFetchWait  = 500 * time.Millisecond

	MaxFetchBytes = 512 << 20
	MinFetchWait  = 10 * time.Millisecond
	MaxFetchWait  = time.Minute
	maxClientID   = 256

	MaxInFlightRequests = 1000
)

// ClientSettings describes the flow's client ID, partitions and timestamps, each after a comma. It is empty by default.
func (p *Produce) ClientSettings() string {
	s := clientIDText(p.ClientID)
	if p.Pinned {
		s += fmt.Sprintf(", partition %d only", p.Partition)
	}
	if p.Keyless() && p.Partitioner == Rotate {
		s += ", rotating partitions"
	}
	if p.Hash != "" && p.UsesHash() {
		s += ", partitioner " + string(p.Hash)
	}
	if p.Timestamps != nil {
		s += ", timestamps " + p.Timestamps.String()
	}
	return s
}

// ClientSettings describes the flow's client ID and fetch settings, each after a comma. It is empty by default.
func (c *Consume) ClientSettings() string {
	var s strings.Builder
	s.WriteString(clientIDText(c.ClientID))
	for _, size := range c.Fetch.sizes() {
		if size.bytes > 0 {
			fmt.Fprintf(&s, ", %s %s", size.arg, FormatSize(float64(size.bytes)))
		}
	}
	if c.Fetch.MaxWait > 0 {
		s.WriteString(", fetch_wait " + FormatDuration(c.Fetch.MaxWait))
	}
	return s.String()
}

func clientIDText(id string) string {
	if id == "" {
		return ""
	}
	return ", client ID " + id
}

// fetchSize is a size setting with the name of its argument in a script.
type fetchSize struct {
	arg   string
	bytes int
}

func (f Fetch) sizes() []fetchSize {
	return []fetchSize{{"fetch_min", f.MinBytes}, {"fetch_max", f.MaxBytes}, {"fetch_partition_max", f.PartitionBytes}}
}

func (c *flowChecker) clientID(pos Pos, id string) {
	if len(id) > maxClientID {
		c.add(pos, "client_id", fmt.Sprintf("a client ID of %d bytes: at most %d are allowed", len(id), maxClientID),
			`client_id = "checkout"`)
	}
}

func (c *flowChecker) producerSettings(p *Produce) {
	c.clientID(p.Pos, p.ClientID)
	if n := p.Topic.Partitions; p.Pinned && (p.Partition < 0 || n > 0 && p.Partition >= n) {
		c.add(p.Pos, "partition", fmt.Sprintf("partition = %d, but topic %q has %s, numbered from 0", p.Partition, p.Topic.Name,
			text.Plural(n, "partition")), "partition = 0")
	}
	if p.Partitioner != "" && !p.UsesPartitioner() {
		c.add(p.Pos, "partitioner", "this partitioner places only records without a key or a partition: remove it", "")
	}
	if p.Hash != "" && p.Pinned {
		c.add(p.Pos, "partitioner", "partition already places all records: remove one of the two", "")
	}
	if p.Timestamps != nil && p.Timestamps.Problem() != "" {
		c.add(p.Pos, "timestamp", p.Timestamps.Problem(), `timestamp = "-5m"`)
	}
}

func (c *flowChecker) consumerSettings(f *Consume) {
	c.clientID(f.Pos, f.ClientID)
	most := f.Fetch.MaxBytes
	if most == 0 {
		most = DefaultFetchBytes
	}
	for _, size := range f.Fetch.sizes() {
		switch shown := FormatSize(float64(size.bytes)); {
		case size.bytes < 0 || size.bytes > MaxFetchBytes:
			c.add(f.Pos, size.arg, fmt.Sprintf("%s = %s: must be at most %s", size.arg, shown,
				FormatSize(MaxFetchBytes)), size.arg+` = "1MiB"`)
		case size.bytes > most:
			c.add(f.Pos, size.arg, fmt.Sprintf("%s = %s exceeds the %s of a whole fetch response: raise fetch_max", size.arg, shown,
				FormatSize(float64(most))), fmt.Sprintf("fetch_max = %q", shown))
		}
	}
	if wait := f.Fetch.MaxWait; wait != 0 && (wait < MinFetchWait || wait > MaxFetchWait) {
		c.add(f.Pos, "fetch_wait", fmt.Sprintf("fetch_wait = %s: must be between %s and %s", FormatDuration(wait),
			FormatDuration(MinFetchWait), FormatDuration(MaxFetchWait)), `fetch_wait = "100ms"`)
	}
}
