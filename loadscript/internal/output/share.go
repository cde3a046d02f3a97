package output

import (
	"fmt"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// shareOutcomes says how a share group's records were finished.
func shareOutcomes(v *ledger.ShareVerdict) string {
	s := fmt.Sprintf("%s accepted, %s rejected, %s at the delivery limit", humanize.Count(v.Accepted), humanize.Count(v.Rejected),
		humanize.Count(v.Exhausted))
	if v.Unconfirmed > 0 {
		s += ", " + humanize.Count(v.Unconfirmed) + " unconfirmed"
	}
	if v.DeadLetters > 0 {
		s += "; " + humanize.Count(v.DeadLetters) + " dead-lettered"
	}
	return s
}

// shareRedeliveries puts a share group's redeliveries in proportion.
func shareRedeliveries(v *ledger.ShareVerdict) string {
	return fmt.Sprintf("%.1f%% of %s deliveries; member crashes: %s", 100*float64(v.Redeliveries)/float64(max(v.Deliveries, 1)),
		humanize.Count(v.Deliveries), humanize.Count(v.Crashes))
}

// shareRows returns the summary's rows about the share groups.
func shareRows(s *report.Scenario) (rows [][]string) {
	for i := range s.ShareGroups {
		v := &s.ShareGroups[i]
		rows = append(rows, []string{"finished", humanize.Count(v.Finished()), "by " + v.Group + ": " + shareOutcomes(v)},
			[]string{"redelivered", humanize.Count(v.Redeliveries), shareRedeliveries(v)})
	}
	return rows
}

// shareCards returns the page's cards about the share groups.
func shareCards(s *report.Scenario) (list []card) {
	for i := range s.ShareGroups {
		v := &s.ShareGroups[i]
		finished, redelivered := classOf(s, "share.exhausted", ""), classOf(s, "share.redeliver", "")
		if v.Skipped+v.MissingDeadLetters+v.Pending+v.PendingDeadLetters > 0 {
			finished = "bad"
		}
		if v.RedeliveredAcked > 0 {
			redelivered = "bad"
		}
		list = append(list, card{"Finished by " + v.Group, humanize.Count(v.Finished()), shareOutcomes(v), finished},
			card{"Redeliveries", humanize.Count(v.Redeliveries), shareRedeliveries(v), redelivered})
	}
	return list
}
