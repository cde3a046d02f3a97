// Package status defines how the admin client has a broker compare replicas.
//
// Like the bucket (tier/status), verification is a resource of DescribeConfigs that holds no settings. The keys of a
// request name topics. The broker compares their partitions that it leads, for as long as the client keeps asking, and
// returns an entry for each, whose value is a Partition in JSON. The resource's name is empty at first, and then the
// value of TicketEntry: only comparisons that began after the ticket was issued count. Clients and brokers of different
// releases meet, so the JSON names never change.
package status

// ResourceType follows that of the bucket.
const ResourceType int8 = 101

// TicketEntry names the entry with the ticket. The other entries are named TOPIC/PARTITION.
const TicketEntry = "ticket"

// The results of a comparison.
const (
	Pending    = "pending"
	Agree      = "agree"      // all replicas were compared, and have the same contents
	Differ     = "differ"     // at least two have different contents
	Corrupt    = "corrupt"    // one has corrupt records, and the others do not differ
	Incomplete = "incomplete" // one could not be compared, and the others do not differ
)

// Partition is the state of one partition's comparison.
type Partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Result    string `json:"result"`
	Detail    string `json:"detail"`
	Bytes     int64  `json:"bytes"`      // the size of the leader's log
	ReadBytes int64  `json:"read_bytes"` // by the leader so far; it may read a log several times
}
