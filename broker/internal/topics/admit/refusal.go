package admit

import "fmt"

// maxRecordErrors bounds the list of invalid records in a Rejection.
const maxFaults = 100

// RecordError is one invalid record: its index in the batch, and the reason.
type Fault struct {
	Index  int32
	Reason string
}

// Rejection is an error that lists invalid records. It unwraps to ErrRecord or ErrTimestamp. The whole batch is
// rejected.
type Refusal struct {
	Err    error
	Faults []Fault // at most maxRecordErrors
	Total  int
}

func (r *Refusal) Error() string {
	return fmt.Sprintf("%v: %d in the batch, starting with record %d: %s", r.Err, r.Total, r.Faults[0].Index, r.Faults[0].Reason)
}

// Unwrap returns ErrRecord or ErrTimestamp.
func (r *Refusal) Unwrap() error { return r.Err }

// add counts an invalid record and returns its list entry, or nil if the list is full. As in Kafka, ErrTimestamp takes
// precedence over ErrRecord.
func (r *Refusal) add(class error) (*Refusal, *Fault) {
	if r == nil {
		r = &Refusal{Err: class}
	}
	if class == ErrTimestamp {
		r.Err = class
	}
	if r.Total++; r.Total > maxFaults {
		return r, nil
	}
	r.Faults = append(r.Faults, Fault{})
	return r, &r.Faults[r.Total-1]
}
