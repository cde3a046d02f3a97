package plan

import (
	"slices"
	"strconv"
)

// AddedSetting is a setting that the run gives a topic that it creates, although the script does not ask for it.
type AddedSetting struct {
	Config
	// Purpose completes a sentence that ends with "so that".
	Purpose string `json:"purpose"`
}

// String describes the setting and its purpose.
func (a AddedSetting) String() string { return a.Name + "=" + a.Value + ", so that " + a.Purpose }

// AddedSettings returns, by topic, all settings that the run adds to those of the script. A topic that exists keeps its own.
func (p *Plan) AddedSettings() map[string][]AddedSetting {
	backdated := map[string]bool{}
	for i := range p.Scenarios {
		for j := range p.Scenarios[i].Produce {
			if f := &p.Scenarios[i].Produce[j]; f.backdates() {
				backdated[f.Topic.Name] = true
			}
		}
	}

	added, limits := map[string][]AddedSetting{}, p.MessageLimits()
	for _, t := range p.Topics() {
		add := func(name, value, purpose string) {
			if !slices.ContainsFunc(t.Config, func(c Config) bool { return c.Name == name }) {
				added[t.Name] = append(added[t.Name], AddedSetting{Config{name, value}, purpose})
			}
		}
		if limit := limits[t.Name]; limit > 0 {
			add("max.message.bytes", strconv.Itoa(limit), "it accepts records above Kafka's default limit")
		}
		if backdated[t.Name] {
			add("retention.ms", "-1", "it keeps backdated records")
		}
	}
	return added
}
