package gen

import (
	"encoding/binary"
	"slices"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// An entity's fields are cells. Its first step draws them all, and the caller keeps their bytes, each after its length
// as a varint. A later step fills its cells from those bytes instead of drawing them.
//
// The order in which a worker sends its steps depends on the broker's responses. Each record therefore seeds its
// generators again, so that its random values depend only on its entity.

// stepState is what the generators of a lifecycle's step have in addition.
type stepState struct {
	random *reseeded
	seed   uint64  // of the next record
	first  bool    // the step begins the entity
	fields []*cell // by plan.Value.Entity - 1; nil where the step does not use the field
	packed []byte
}

func newStepState(step *plan.Step, seed uint64, worker int) *stepState {
	if step == nil {
		return nil
	}
	return &stepState{random: &reseeded{seed: seed}, seed: splitMix(uint64(worker)), first: step.Index == 0}
}

// compileFields adds the cells that only later steps use to the first step.
func (c compiler) compileFields(step *plan.Step) error {
	c.encoders = new([]*encoded)
	for _, v := range step.Fields {
		if _, err := c.cell(v); err != nil {
			return err
		}
	}
	return nil
}

// addField registers the cell of a field. A value that is sampled outside a step draws its fields for each record.
func (s *stepState) addField(number int, field *cell) {
	if s == nil {
		return
	}
	for len(s.fields) < number {
		s.fields = append(s.fields, nil)
	}
	s.fields[number-1] = field
}

// BeginStep replaces EventTime and Begin for a record of an entity, and also returns the entity's fields. The first step
// draws them, and each later step must be given them. seed determines the record's random values and its event time.
func (r *Records) BeginStep(nowNs int64, seed uint64, fields []byte) (eventNs int64, _ []byte) {
	s := r.scope.step
	s.seed = seed
	r.Begin(nowNs)
	eventNs = r.EventTime(nowNs)
	if s.first {
		s.packed = s.packed[:0]
		for _, field := range s.fields {
			data := field.get(r.scope, eventNs)
			s.packed = append(binary.AppendUvarint(s.packed, uint64(len(data))), data...)
		}
		return eventNs, slices.Clone(s.packed)
	}
	rest := fields
	for _, field := range s.fields {
		size, n := binary.Uvarint(rest)
		end := n + int(size)
		if field != nil {
			field.record, field.data = r.scope.record, append(field.data[:0], rest[n:end]...)
		}
		rest = rest[end:]
	}
	return eventNs, fields
}

// SampleStep is like Sample, for a record of an entity. It passes on the entity's fields like BeginStep.
func (r *Records) SampleStep(nowNs int64, fields []byte) (Sample, []byte) {
	nowNs, fields = r.BeginStep(nowNs, r.scope.step.seed, fields)
	return r.sample(nowNs), fields
}
