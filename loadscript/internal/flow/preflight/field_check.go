package preflight

import (
	"fmt"

	"github.com/streambus/streambus/internal/shape"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

// checkConditions refuses a condition that would hold because its field is not in the registry's schema, and warns of those
// that cannot tell whether a field is set. Any other unknown field fails the run by itself, so it is not refused: the
// application may write another version of the schema than the latest.
func (c *Check) checkConditions(s *plan.Scenario) error {
	for _, use := range s.FieldUses() {
		if !use.Silent && use.Op != "exists" {
			continue
		}
		check := fmt.Sprintf("conditions on value.%s in topic %s", use.Path, use.Topic)
		layout, err := c.layout(use)
		if err != nil {
			c.warn(s, check, "its schema could not be read: "+err.Error())
			continue
		}
		if layout == nil {
			continue
		}
		switch found := use.Check(layout); {
		case found == nil:
		case found.Warning:
			c.warn(s, check, found.Message)
		case use.Silent:
			return fmt.Errorf("%w: nothing was sent, because %s (%s:%d); if the application writes another version than the latest "+
				"of subject %s-value, pass --skip-topic-check", setup.ErrMismatch, found.Message, use.Pos.File, use.Pos.Line, use.Topic)
		}
	}
	return nil
}

// layout returns the layout of the values that a use reads, or nil if it is unknown.
func (c *Check) layout(use plan.FieldUse) (shape.Layout, error) {
	switch {
	case use.Schema != nil:
		return gen.NewDecoder(use.Schema)
	case c.opts.Layout == nil || c.opts.SkipTopicCheck:
		return nil, nil
	}
	return c.opts.Layout(use.Topic + "-value")
}
