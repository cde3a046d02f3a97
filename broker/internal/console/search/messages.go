package search

import "slices"

// These types travel between brokers inside the Observe call, so their JSON names never change. Package observe pins
// them with a golden file.

// Range is the offsets [From, To) of a partition that remain to be searched.
type Range struct {
	Partition int32 `json:"Partition"`
	From      int64 `json:"From"`
	To        int64 `json:"To"`
}

// Bounds of a Range that the leader resolves.
const (
	End    = -1 // the last stable offset, or the high watermark if Request.Uncommitted is set
	AtTime = -2 // the first record at or after Request.Time, or else End; see also Request.Bounded
)

// lateOffsets is how far beyond AtTime a Bounded backward search begins. Concurrent producers disorder timestamps over
// fewer offsets than this, so their records appear in place.
const lateOffsets = 10_000

func (r Range) resolved() bool { return r.From >= 0 && r.To >= 0 }

// Done reports whether nothing remains.
func (r Range) Done() bool { return r.resolved() && r.From >= r.To }

// Limits of a Request.
const (
	MaxMatches    = 100
	MaxFieldBytes = 64 << 20 // for a single match; several share it
	maxHeaders    = 100
)

// Request is one step of a search on one broker.
type Request struct {
	Topic       string  `json:"Topic"`
	TopicID     string  `json:"TopicID"` // from the previous step; empty in the first
	Query       string  `json:"Query"`
	Backward    bool    `json:"Backward"`    // newest first
	Uncommitted bool    `json:"Uncommitted"` // include open and aborted transactions
	Time        int64   `json:"Time"`        // for AtTime, in Unix milliseconds
	Bounded     bool    `json:"Bounded"`     // only records at or after Time match, or those before it if Backward
	Matches     int     `json:"Matches"`     // the most to return
	FieldBytes  int     `json:"FieldBytes"`  // keys, values and a record's headers are each truncated to this
	Ranges      []Range `json:"Ranges"`
}

// Excludes reports whether a timestamp is outside the request's bound.
func (r *Request) Excludes(ms int64) bool { return r.Bounded && (ms < r.Time) != r.Backward }

// Result is the outcome of a Request.
type Result struct {
	TopicID    string `json:"TopicID"`
	Parts      []Part `json:"Parts"`      // one for each Range
	Bytes      int64  `json:"Bytes"`      // searched, after decompression
	ReadBytes  int64  `json:"ReadBytes"`  // as stored
	ThrottleMs int64  `json:"ThrottleMs"` // a quota allows the next step only after this time
	Undecoded  bool   `json:"Undecoded"`  // data that may have a schema was searched only as bytes
}

// Part is the outcome for one partition.
type Part struct {
	Began   Range    `json:"Began"`   // the requested range, resolved and limited to the log
	AtEnd   bool     `json:"AtEnd"`   // Began reaches the end of the log
	Rest    Range    `json:"Rest"`    // what remains of it
	Time    int64    `json:"Time"`    // the timestamp that the scan has reached, in Unix milliseconds; 0: none
	Records []Record `json:"Records"` // in the order of the scan
	Skipped []Range  `json:"Skipped"` // too large to decompress, or to match with a pattern
	Err     string   `json:"Err"`     // why the scan cannot continue now

	rewound bool // merge has dropped some of its matches, and would drop further ones
}

// Record is a match.
type Record struct {
	Partition   int32    `json:"Partition"`
	Offset      int64    `json:"Offset"`
	Time        int64    `json:"Time"` // Unix milliseconds
	Key         Field    `json:"Key"`
	Value       Field    `json:"Value"`
	Headers     []Header `json:"Headers"`     // the first ones, within the limits
	HeaderCount int      `json:"HeaderCount"` // of all
	Aborted     bool     `json:"Aborted"`     // its transaction was aborted
}

// Truncated reports whether the limits of the Request have removed any part of the record.
func (r *Record) Truncated() bool {
	cut := func(f Field) bool { return len(f.Data) < f.Size || len(f.JSON) < f.JSONSize }
	return cut(r.Key) || cut(r.Value) || len(r.Headers) < r.HeaderCount ||
		slices.ContainsFunc(r.Headers, func(h Header) bool { return cut(h.Value) })
}

// Field is a key or a value.
type Field struct {
	Data     []byte `json:"Data"`     // a prefix, if Size is larger
	Size     int    `json:"Size"`     // -1: null
	Schema   string `json:"Schema"`   // set if a Decoder decoded it
	JSON     []byte `json:"JSON"`     // the decoded form; a prefix, if JSONSize is larger
	JSONSize int    `json:"JSONSize"` // 0 if it was not decoded
}

// Header is a record header.
type Header struct {
	Name  []byte `json:"Name"`
	Value Field  `json:"Value"`
}
