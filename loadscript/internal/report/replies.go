package report

import (
	"fmt"
	"strings"

	"github.com/streambus/streambus/internal/humanize"
)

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

// afterWarmup returns the counts that thresholds have.
func (r Replies) afterWarmup() *Replies {
	w := r.Warmup
	r.Answered, r.Missing, r.Repeated = r.Answered-w.Answered, r.Missing-w.Missing, r.Repeated-w.Repeated
	r.Wrong, r.Received = r.Wrong-w.Wrong, r.Received-w.Received
	return &r
}

// unmeasuredFailures describes failures that no threshold counts. A run without a warm-up can have them in its probes.
const unmeasuredFailures = " more before the measurement"

// withWarmup adds the failures of the probes and the warm-up to a text about those after them.
func withWarmup(text string, failures int64) string {
	if failures == 0 {
		return text
	}
	return strings.TrimPrefix(text+"; ", "; ") + humanize.Count(failures) + unmeasuredFailures
}

// ReplyTopic counts the replies to the load in one topic of a replies(…).
type ReplyTopic struct {
	Topic   string `json:"topic"`
	Replies int64  `json:"replies"`
}

// checksReplies reports whether the script says what a reply must contain, or a reply was wrong regardless.
func (s *Scenario) checksReplies() bool {
	return s.Config.ChecksReplies() || (s.Replies != nil && s.Replies.Wrong > 0)
}

func (r *Replies) summary(checked bool) string {
	count := func(all, warmup int64, what string) string {
		if warmup == 0 {
			return humanize.Count(all) + " " + what
		}
		return fmt.Sprintf("%s %s (%s)", humanize.Count(all-warmup), what, humanize.Count(warmup)+unmeasuredFailures)
	}
	text := fmt.Sprintf("%s, %s, %s unmatched", count(r.Missing, r.Warmup.Missing, "missing"),
		count(r.Repeated, r.Warmup.Repeated, "repeated"), humanize.Count(r.Unmatched))
	if checked {
		text += ", " + count(r.Wrong, r.Warmup.Wrong, "wrong")
	} else {
		text += ", content not checked"
	}
	if len(r.Topics) > 1 {
		separator := "; "
		for _, t := range r.Topics {
			text, separator = text+separator+humanize.Count(t.Replies)+" in "+t.Topic, ", "
		}
	} else if r.Filtered > 0 {
		text += "; " + humanize.Count(r.Filtered) + " needed no reply"
	}
	return text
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
