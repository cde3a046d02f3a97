package report

// Replies counts the outcomes of a scenario's requests, warm-up included. A request counts once for each replies(…).
type Replies struct {
	Answered  int64 `json:"answered"`           // requests with all their replies within the timeout
	Missing   int64 `json:"missing"`            // requests without them
	Repeated  int64 `json:"repeated"`           // replies beyond the expected ones
	Unmatched int64 `json:"unmatched"`          // replies that were late, had no ID or answered another client
	Pending   int64 `json:"pending,omitempty"`  // requests within their timeout when the run was interrupted
	Wrong     int64 `json:"wrong,omitempty"`    // replies that failed a check, or whose request must get none
	Filtered  int64 `json:"filtered,omitempty"` // requests that must not get a reply
	Received  int64 `json:"received,omitempty"` // replies to the load

	Warmup WarmupReplies `json:"warmup,omitzero"`
	Topics []ReplyTopic  `json:"topics,omitempty"`
}

// WarmupReplies is the part of Replies that belongs to the warm-up. Wrong and Repeated include the replies to probes.
type WarmupReplies struct {
	Answered int64 `json:"answered"`
	Missing  int64 `json:"missing"`
	Repeated int64 `json:"repeated"`
	Wrong    int64 `json:"wrong"`
	Received int64 `json:"received"`
}

// AfterWarmup returns the counts that thresholds have.
func (r Replies) AfterWarmup() *Replies {
	w := r.Warmup
	r.Answered, r.Missing, r.Repeated = r.Answered-w.Answered, r.Missing-w.Missing, r.Repeated-w.Repeated
	r.Wrong, r.Received = r.Wrong-w.Wrong, r.Received-w.Received
	return &r
}

// UnmeasuredFailures describes failures that no threshold counts. A run without a warm-up can have them in its probes.
const UnmeasuredFailures = " more before the measurement"

// ReplyTopic counts the replies to the load in one topic of a replies(…).
type ReplyTopic struct {
	Topic   string `json:"topic"`
	Replies int64  `json:"replies"`
}

// ReplySecond is the share of Replies in one Second. A reply counts as missing in the second in which its timeout ends.
type ReplySecond struct {
	Answered int64 `json:"answered"`
	Missing  int64 `json:"missing"`
	Repeated int64 `json:"repeated"`
	Wrong    int64 `json:"wrong,omitempty"`
}

// Plus returns the sum of two rows' counts.
func (r ReplySecond) Plus(next ReplySecond) ReplySecond {
	return ReplySecond{r.Answered + next.Answered, r.Missing + next.Missing, r.Repeated + next.Repeated, r.Wrong + next.Wrong}
}

// ChecksReplies reports whether the script says what a reply must contain or forbids all, or a reply was wrong regardless.
func (s *Scenario) ChecksReplies() bool {
	return s.Config.ChecksReplies() || s.Config.ForbidsAllReplies() || (s.Replies != nil && s.Replies.Wrong > 0)
}
