package report

// Entities counts the entities of a scenario's lifecycles, warm-up included.
type Entities struct {
	Started    int64 `json:"started"`
	Unfinished int64 `json:"unfinished"` // their last step was not acknowledged
	Abandoned  int64 `json:"abandoned"`  // the part of Unfinished that stopped at a dropped, failed, aborted or unknown record
}

// Plus returns the sum of two counts.
func (e Entities) Plus(other Entities) Entities {
	return Entities{e.Started + other.Started, e.Unfinished + other.Unfinished, e.Abandoned + other.Abandoned}
}

// LabelRate formats a rate that find_max_rate has tried. With a lifecycle, it gives entities and records.
func (s *Scenario) LabelRate(rate float64) string { return s.Config.LabelRate(rate, FormatRate) }
