package report

// Breakdown holds the rate, latency and lag of the brokers and the partitions over time, from the first record to the
// end of the drain. A broker's figures are those of the partitions that it led.
type Breakdown struct {
	// WidthNs is the duration of a column. The last column ends early, at EndNs.
	WidthNs    int64          `json:"width_ns"`
	EndNs      int64          `json:"end_ns"`
	Brokers    []BreakdownRow `json:"brokers"`
	Partitions []BreakdownRow `json:"partitions"`
}

// BreakdownRow is one broker or partition, or a range of them. Each value of a range is the highest among its members,
// which exclude those that have a row of their own.
type BreakdownRow struct {
	Name    string `json:"name"`
	Members int    `json:"members"`
	// Leader is the partition's last known leader. It is -1 for a range.
	Leader  int32           `json:"leader"`
	Whole   BreakdownCell   `json:"whole"`
	Columns []BreakdownCell `json:"columns"`
}

// BreakdownCell holds the records written in an interval, their mean service time, the mean end-to-end latency and the
// highest lag. A latency without samples is -1.
type BreakdownCell struct {
	Records   int64 `json:"records"`
	ServiceNs int64 `json:"service_ns"`
	E2ENs     int64 `json:"e2e_ns"`
	Lag       int64 `json:"lag"`
	LagNs     int64 `json:"lag_ns,omitempty"` // the highest lag time of a watched group
}
