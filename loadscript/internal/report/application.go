package report

// The checks whose warnings mean that the application under test may have skipped its work.
const (
	CheckOutput = "output checked"
	CheckNewIDs = "IDs are new"
)

// ApplicationWarnings returns the texts of the warnings of CheckOutput and CheckNewIDs. Even a summary of many scenarios
// or runs must not show such a scenario as a plain pass.
func (s *Scenario) ApplicationWarnings() (texts []string) {
	for _, w := range s.Warnings {
		if w.Check == CheckOutput || w.Check == CheckNewIDs {
			texts = append(texts, w.Text)
		}
	}
	return texts
}
