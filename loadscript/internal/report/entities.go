package report

import "github.com/streambus/streambus/internal/humanize"

// Entities counts the entities of a scenario's lifecycles, warm-up included.
type Entities struct {
	Started    int64 `json:"started"`
	Unfinished int64 `json:"unfinished"` // their last step was not acknowledged
	Abandoned  int64 `json:"abandoned"`  // the part of Unfinished that stopped at a dropped, failed or unknown record
}

// Plus returns the sum of two counts.
func (e Entities) Plus(other Entities) Entities {
	return Entities{e.Started + other.Started, e.Unfinished + other.Unfinished, e.Abandoned + other.Abandoned}
}

// summary says what became of the entities.
func (e Entities) summary() string {
	text := humanize.Count(e.Started-e.Unfinished) + " finished, " + humanize.Count(e.Unfinished) + " unfinished when the load ended"
	if e.Abandoned > 0 {
		text += ", " + humanize.Count(e.Abandoned) + " of them abandoned after an error or a dropped record"
	}
	return text
}
