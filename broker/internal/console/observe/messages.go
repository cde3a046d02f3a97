package observe

import (
	"time"

	"github.com/streambus/streambus/broker/internal/console/search"
)

// These types are the inter-broker protocol of rpc.CallObserve, under the compatibility rules of package rpc: JSON names
// never change. testdata/messages.golden pins them.

// Query asks one broker for the parts that are set.
type Query struct {
	Traffic   *TrafficQuery   `json:"Traffic,omitzero"`
	Groups    *GroupsQuery    `json:"Groups,omitzero"`
	Positions *PositionsQuery `json:"Positions,omitzero"`
	Search    *search.Request `json:"Search,omitzero"`
	Clients   bool            `json:"Clients,omitzero"`
	Redeem    *Submission     `json:"Redeem,omitzero"`
}

// Submission identifies a submitted form to the broker that served it (see Nonces).
type Submission struct {
	Process string `json:"Process"`
	Serial  int64  `json:"Serial"`
	Digest  string `json:"Digest"` // of the user and the values
}

// Redemption says whether a Submission is new.
type Redemption string

// The redemptions.
const (
	First      Redemption = "first"
	Repeated   Redemption = "repeated"
	Unverified Redemption = "" // the broker has restarted, has forgotten the nonce, or does not respond
)

// Report is one broker's response to a Query.
type Report struct {
	Denied      string         `json:"Denied,omitzero"` // the permission that the caller lacks; the rest is empty
	Traffic     *TrafficReport `json:"Traffic,omitzero"`
	Groups      []GroupReport  `json:"Groups,omitzero"`
	Positions   []Position     `json:"Positions,omitzero"` // one for each that was asked
	Throttled   []Consumer     `json:"Throttled,omitzero"` // those of PositionsQuery.Consumers that a fetch quota slows
	Search      *search.Result `json:"Search,omitzero"`
	Connections []Connection   `json:"Connections,omitzero"`
	Omitted     int            `json:"Omitted,omitzero"` // connections beyond maxConnectionRows
	Refusals    []Refusal      `json:"Refusals,omitzero"`
	Load        []Load         `json:"Load,omitzero"`
	Loading     bool           `json:"Loading,omitzero"`   // a group coordinator is loading, so Groups may be incomplete
	GroupsCut   bool           `json:"GroupsCut,omitzero"` // Groups lacks some, for lack of memory
	Redemption  Redemption     `json:"Redemption,omitzero"`
}

// Window selects the samples of a Series. The zero Window is one point: the latest sample.
type Window struct {
	Length time.Duration `json:"Length"` // back from now; at most Retention
	Points int           `json:"Points"` // at most this many, each the mean of its samples; 0: one for each sample
}

// TrafficQuery asks for the history of the totals and of some topics.
type TrafficQuery struct {
	Window Window   `json:"Window"`
	Topics []string `json:"Topics"` // the topics to report one by one
}

// Rates is client traffic, excluding replication.
type Rates struct {
	BytesIn   Series `json:"BytesIn"`   // produced, per second
	RecordsIn Series `json:"RecordsIn"` // produced, per second
	BytesOut  Series `json:"BytesOut"`  // fetched, per second
}

// TrafficReport is one broker's history.
type TrafficReport struct {
	Total     Rates            `json:"Total"`     // of the topics that the caller may describe
	Topics    map[string]Rates `json:"Topics"`    // those that were asked for and that the caller may describe
	Resources *Resources       `json:"Resources"` // nil without Describe on the cluster
}

// Resources is the state of one broker.
type Resources struct {
	ProduceP99  Series        `json:"ProduceP99"` // seconds; Unknown in a period without requests
	DiskUsed    Series        `json:"DiskUsed"`   // bytes, of the file system
	DiskTotal   int64         `json:"DiskTotal"`  // bytes; -1: unknown
	DiskFullIn  time.Duration `json:"DiskFullIn"` // at the growth of the logs in the last hour; 0: not growing, or too early to tell
	Connections int           `json:"Connections"`
}

// GroupsQuery selects the groups that the caller may describe. The zero value selects all.
type GroupsQuery struct {
	IDs    []string `json:"IDs"`    // only these groups
	Topic  string   `json:"Topic"`  // only the groups, and the partitions, of this topic
	Window Window   `json:"Window"` // of the lag history; the zero Window omits it and all but the last rebalance reason
}

// GroupReport is a group as its coordinator knows it. It omits the topics that the caller may not describe.
type GroupReport struct {
	ID         string        `json:"ID"`
	State      string        `json:"State"` // Kafka's name
	Share      bool          `json:"Share"` // a share group: Commits has its start offsets, without times
	Members    []Member      `json:"Members"`
	Commits    []Commit      `json:"Commits"`            // sorted; they include assigned partitions without a committed offset
	Rebalances []Rebalance   `json:"Rebalances"`         // the latest, oldest first
	History    Series        `json:"History"`            // of the lag, in records
	In         float64       `json:"In"`                 // records per second appended to its partitions, over Period
	Out        float64       `json:"Out"`                // records per second committed, over Period
	Period     time.Duration `json:"Period"`             // up to a minute; 0: the rates are unknown
	Lingering  *Consumer     `json:"Lingering,omitzero"` // the last member, if it has left and its connection is still open
}

// Consumer identifies a client across its connections.
type Consumer struct {
	ClientID string `json:"ClientID"`
	Host     string `json:"Host"`
}

// Member is a group member.
type Member struct {
	ID         string   `json:"ID"`
	Instance   string   `json:"Instance"` // group.instance.id
	Consumer   Consumer `json:"Consumer"`
	Partitions int      `json:"Partitions"` // assigned, of those in Commits
}

// Commit is a group's committed offset for a partition.
type Commit struct {
	Topic      string        `json:"Topic"`
	Partition  int32         `json:"Partition"`
	Offset     int64         `json:"Offset"`     // -1: none
	Finished   int64         `json:"Finished"`   // of a share group: offsets above Offset that need no delivery
	Retrying   int64         `json:"Retrying"`   // of a share group: offsets that wait for another attempt
	Dead       int64         `json:"Dead"`       // of a share group: offsets that wait for their dead letters
	Lost       int64         `json:"Lost"`       // of a share group: offsets that were deleted before they were finished
	Retention  float64       `json:"Retention"`  // of a share group: the fraction that its oldest unfinished record has used
	Blocker    int64         `json:"Blocker"`    // of an ordered share group whose look-ahead is full: the offset that blocks the most
	Blocked    int64         `json:"Blocked"`    // the number of offsets that Blocker blocks
	Age        time.Duration `json:"Age"`        // since the last commit
	Unchanged  time.Duration `json:"Unchanged"`  // since a commit last changed the offset
	Owner      int           `json:"Owner"`      // index into Members, or -1; in a share group, one of several
	Subscribed bool          `json:"Subscribed"` // a member subscribes to the topic, or has a partition of it

	DeadLetters int64 `json:"DeadLetters"` // of a share group: jobs that failed and have a dead letter, redriven or not
	Dropped     int64 `json:"Dropped"`     // of a share group: jobs that failed while it had no dead-letter topic
	LastDropped int64 `json:"LastDropped"` // the offset of the latest of those
}

// Rebalance is the start of a rebalance.
type Rebalance struct {
	Age    time.Duration `json:"Age"`
	Reason string        `json:"Reason"`
}

// PositionsQuery asks a leader where some offsets are in their partitions.
type PositionsQuery struct {
	Offsets   []Offset   `json:"Offsets"`
	Consumers []Consumer `json:"Consumers"` // to check for throttling
}

// Offset is an offset in a partition.
type Offset struct {
	Topic     string `json:"Topic"`
	Partition int32  `json:"Partition"`
	// Offset -1 asks only for the partition's bounds. A lower one is a negated time in Unix milliseconds, and stands for
	// the first record at or after it. Older releases treat that as -1.
	Offset int64 `json:"Offset"`
}

// Position relates an Offset to its partition.
type Position struct {
	Known  bool          `json:"Known"`  // false: the leader is missing or cannot tell, and the rest is empty
	Start  int64         `json:"Start"`  // the log start offset
	Stable int64         `json:"Stable"` // the last stable offset
	End    int64         `json:"End"`    // the high watermark
	Next   int64         `json:"Next"`   // the first data record at or after the Offset; End if there is none
	Behind time.Duration `json:"Behind"` // the age of that record's batch; 0 if there is none; Unknown if it was not read
}

// Connection is the open connections of one client to one broker.
type Connection struct {
	Broker    int32         `json:"-"`
	Principal string        `json:"Principal"`
	Host      string        `json:"Host"`
	Listener  string        `json:"Listener"`
	Mechanism string        `json:"Mechanism"`
	ClientID  string        `json:"ClientID"`
	Library   string        `json:"Library"` // from ApiVersions (KIP-511); empty if the client does not tell
	Version   string        `json:"Version"`
	Count     int           `json:"Count"`
	Age       time.Duration `json:"Age"`       // of the oldest
	Produced  int64         `json:"Produced"`  // bytes
	Fetched   int64         `json:"Fetched"`   // bytes
	Throttled time.Duration `json:"Throttled"` // in total, by quotas
}

// Load is the work that one client has recently caused on one broker.
type Load struct {
	Principal   string        `json:"Principal"`
	ClientID    string        `json:"ClientID"`
	Host        string        `json:"Host"`
	Period      time.Duration `json:"Period"` // that the counts cover
	Requests    int64         `json:"Requests"`
	Work        time.Duration `json:"Work"` // as the request quota counts it
	Disconnects int64         `json:"Disconnects"`
}

// RefusalKind says at which point a client was refused.
type RefusalKind string

// The kinds of refusals.
const (
	RefusedConnection     RefusalKind = "connection"
	RefusedAuthentication RefusalKind = "authentication"
	RefusedAuthorization  RefusalKind = "authorization"
	RefusedProduce        RefusalKind = "produce"
)

// Refusal is a refused client. Repetitions are counted.
type Refusal struct {
	Broker    int32       `json:"-"`
	Kind      RefusalKind `json:"Kind"`
	Principal string      `json:"Principal"` // empty before authentication; as claimed if that failed
	Host      string      `json:"Host"`
	Listener  string      `json:"Listener"`
	ClientID  string      `json:"ClientID"`
	Operation string      `json:"Operation"` // with the next two: what was denied, or the topic of a rejected batch
	Resource  string      `json:"Resource"`
	Name      string      `json:"Name"`
	Reason    string      `json:"Reason"`
	Fix       string      `json:"Fix"` // advice, which for a denial may be a command; may be empty
	Count     int64       `json:"Count"`
	First     time.Time   `json:"First"`
	Last      time.Time   `json:"Last"`
}
