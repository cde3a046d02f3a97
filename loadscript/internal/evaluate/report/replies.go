package report

import (
	"fmt"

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
	Received  int64 `json:"received,omitempty"` // replies to the run's requests, probes included

	Topics []ReplyTopic `json:"topics,omitempty"`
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
	text := fmt.Sprintf("%s missing, %s repeated, %s unmatched", humanize.Count(r.Missing), humanize.Count(r.Repeated), humanize.Count(r.Unmatched))
	if checked {
		text += ", " + humanize.Count(r.Wrong) + " wrong"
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
