package report

import "strings"

// The checks whose warnings mean that the application under test may have skipped its work.
const (
	CheckOutput = "output checked"
	CheckNewIDs = "IDs are new"
	// CheckRepliesIn begins the name of the check that a flow's replies came in its first topic.
	CheckRepliesIn = "replies in "
)

// ApplicationWarnings returns the texts of the warnings of those checks. Even a summary of many scenarios or runs
// must not show such a scenario as a plain pass.
func (s *Scenario) ApplicationWarnings() (texts []string) {
	for _, w := range s.Warnings {
		if w.Check == CheckOutput || w.Check == CheckNewIDs || strings.HasPrefix(w.Check, CheckRepliesIn) {
			texts = append(texts, w.Text)
		}
	}
	return texts
}
