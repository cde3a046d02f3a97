package admit

import "fmt"

// maxRecordErrors bounds the list of invalid records in a Rejection.
const maxRecordErrors = 100

// RecordError is one invalid record: its index in the batch, and the reason.
type RecordError struct {
	Index  int32
	Reason string
}

// Rejection is an error that lists invalid records. It unwraps to ErrRecord or ErrTimestamp. The whole batch is
// rejected.
type Rejection struct {
	Err     error
	Records []RecordError // at most maxRecordErrors
	Total   int
}

func (r *Rejection) Error() string {
	return fmt.Sprintf("%v: %d in the batch, starting with record %d: %s", r.Err, r.Total, r.Records[0].Index, r.Records[0].Reason)
}

// Unwrap returns ErrRecord or ErrTimestamp.
func (r *Rejection) Unwrap() error { return r.Err }

// add counts an invalid record and returns its list entry, or nil if the list is full. As in Kafka, ErrTimestamp takes
// precedence over ErrRecord.
func (r *Rejection) add(class error) (*Rejection, *RecordError) {
	if r == nil {
		r = &Rejection{Err: class}
	}
	if class == ErrTimestamp {
		r.Err = class
	}
	r.Total++
	if r.Total > maxRecordErrors {
		return r, nil
	}
	r.Records = append(r.Records, RecordError{})
	return r, &r.Records[r.Total-1]
}
