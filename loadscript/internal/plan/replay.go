package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// File is a data file that the run streams.
type File struct {
	Records int64 `json:"records"`
	// Source has one entry, which tells package datafile where the file is on this machine, and how to read it.
	Source [][]byte `json:"-"`
}

// Replay marks a produce flow that sends one topic of a capture. The flow's value has the kind ValueCaptured.
type Replay struct {
	// Topic is the captured topic.
	Topic string `json:"topic"`
	// ClusterID identifies the captured cluster. It is empty if the file does not say.
	ClusterID string `json:"cluster_id,omitempty"`
	// IntoCaptured says that the flow's topic has the name of a topic in the capture.
	IntoCaptured bool `json:"into_captured,omitempty"`
	// Partitions is the partition count of the captured topic, or a lower bound of it if AtLeast is set.
	Partitions int  `json:"partitions"`
	AtLeast    bool `json:"at_least,omitempty"`
	// ByKey says that a record's key chooses its partition. Otherwise the record keeps its partition.
	ByKey bool `json:"by_key,omitempty"`
	// MaskedKeys says that the capture or the replay masks the keys.
	MaskedKeys bool `json:"masked_keys,omitempty"`
	// Speed is the multiple of the recorded pace, or 0 if the scenario's load sets the pace.
	Speed float64 `json:"speed,omitempty"`
	// Once says that the flow sends each record once in a closed model.
	Once bool `json:"once,omitempty"`
	// FirstMs and LastMs are the Unix times of the whole capture's first and last record.
	FirstMs int64 `json:"first_ms"`
	LastMs  int64 `json:"last_ms"`
	// OldestMs is the earliest timestamp of the captured topic, or 0 if it has none.
	OldestMs int64 `json:"oldest_ms,omitempty"`
	// Timestamps is one of TimestampChoices. Shift is added to the timestamps that it gives.
	Timestamps string        `json:"timestamps"`
	Shift      time.Duration `json:"shift_ns,omitempty"`

	// Index is the flow's position among those of its replay(…).
	Index int `json:"index,omitempty"`
	// Weighted says that the script gives the flow a weight. Otherwise Produce.Weight follows from the capture.
	Weighted bool `json:"weighted,omitempty"`
	// KeepPartitions says that the script asks for the recorded partitions, even if the keys change.
	KeepPartitions bool `json:"keep_partitions,omitempty"`
	// Settings are those of the captured topic.
	Settings []Config `json:"settings,omitempty"`
	// HasSchemas says that the capture has schemas of the topic.
	HasSchemas bool `json:"has_schemas,omitempty"`
	// Subject is the subject of the values in the run's registry, if the script names one.
	Subject string `json:"subject,omitempty"`
	// Mask holds rules in the syntax of package mask.
	Mask []string `json:"mask,omitempty"`

	// The command sets the remaining fields after the script has run. An empty Secret stands for a random one.
	Secret         []byte `json:"-"`
	SkipUnmaskable bool   `json:"skip_unmaskable,omitempty"`
	// AllowCopies holds the paths of --allow-copies.
	AllowCopies []string `json:"allow_copies,omitempty"`
	// Originals is the mask.Index with which the replay finds and omits the records with a copy, or nil if it has none.
	Originals map[uint64]uint64 `json:"-"`
	// SchemaIDs holds the replacements of the keys' and the values' schema IDs.
	SchemaIDs [2]map[string][]byte `json:"-"`
	// SchemaDependent is a path whose originals could be sent if the capture, which has no schemas, is from a cluster with
	// other schema IDs. It is empty if there is none, or the user accepts that risk.
	SchemaDependent string `json:"-"`
	// KeptIDs is the warning for another cluster if the flow sends what can be schema IDs in a part without schemas.
	KeptIDs string `json:"-"`
	// Doubt says that the flow sends data unchanged that can have schema IDs which the capture lacks. It is nil otherwise.
	Doubt error `json:"-"`
	// Notes go into the report.
	Notes []string `json:"-"`
	// Warnings say where personal data may remain after masking. They go into the verdict.
	Warnings []string `json:"-"`
}

// Masks reports whether the flow is a replay that replaces data within its records.
func (p *Produce) Masks() bool { return p.Replay != nil && len(p.Replay.Mask)+len(p.Value.Fields) > 0 }

// ShortenReplay adapts the load to a replay that sends only some of its captured records.
func (s *Scenario) ShortenReplay(flow *Produce, records int64) {
	omitted := flow.Value.File.Records - records
	flow.Value.File = &File{Records: records, Source: flow.Value.File.Source}
	if flow.Replay.Once {
		s.Executor.Records -= omitted
	}
	if omitted == 0 || s.Arrivals != Recorded {
		return
	}
	// At the recorded pace, the weight of a flow is its number of records.
	total, own := 0.0, s.OwnRate()
	for i := range s.Produce {
		total += s.Produce[i].Weight
	}
	flow.Weight = float64(records)
	for i := range s.Stages {
		st := &s.Stages[i]
		st.From = own + (st.From-own)*(1-float64(omitted)/total)
		st.To = st.From
	}
}

// TimestampChoices are the timestamps that a replayed record can get: its send time, its recorded one, or the recorded one
// moved so that the capture begins with the load.
var TimestampChoices = []string{"now", "recorded", "shifted"}

// Due returns how long after the start a record of the given Unix time is due at the replay's speed.
func (r *Replay) Due(ms int64) time.Duration {
	return time.Duration(min(float64(max(ms-r.FirstMs, 0))*float64(time.Millisecond)/r.Speed, 2*float64(MaxDuration)))
}

// SetsTimestamps reports whether the flow's records have other timestamps than their send time.
func (p *Produce) SetsTimestamps() bool {
	return p.Timestamps != nil || (p.Replay != nil && (p.Replay.Timestamps != "now" || p.Replay.Shift != 0))
}

// Streams reports whether the flow reads a file during the run.
func (p *Produce) Streams() bool { return p.has(func(v *Value) bool { return v.File != nil }) }

// Streams reports whether a produce flow reads a file during the run.
func (s *Scenario) Streams() bool {
	return slices.ContainsFunc(s.Produce, func(p Produce) bool { return p.Streams() })
}

// Rows returns the number of values that a pool or a capture cycles through.
func (v *Value) Rows() int {
	if v.File != nil {
		return int(v.File.Records)
	}
	return len(v.Pool)
}

// ChoosesRows reports whether the value is a pool whose List[0] generates the number of each row, from 0.
func (v *Value) ChoosesRows() bool { return v.Kind == ValuePool && len(v.List) > 0 }

// checkScalable refuses to scale a plan whose stages only describe the pace of a capture.
func (p *Plan) checkScalable() error {
	for i := range p.Scenarios {
		if s := &p.Scenarios[i]; s.Arrivals == Recorded {
			return fmt.Errorf("scenario %q has the pace of its capture: set speed in replay(…), or give the scenario a rate and a duration", s.Name)
		}
	}
	return nil
}

func (r *Replay) describe() string {
	s := ", captured topic " + r.Topic
	if r.Speed > 0 {
		s += fmt.Sprintf(" at %gx", r.Speed)
	}
	if len(r.Mask) > 0 {
		s += ", masking " + strings.Join(r.Mask, " ")
	}
	return s + ", timestamps " + r.Timestamps
}
