package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/internal/text"
)

// Limits of the names in one request of inBatches.
const (
	firstBatch = 8
	maxBatch   = 1024
)

// inBatches changes named resources in several requests, each with its own timeout. It sizes them to take a small part
// of that, since a broker responds only once it has handled all names of a request.
//
// request returns the rows and errors of the names that have a result, and an error if it lacks some. That error ends
// the call, which then says what it has left undone.
func inBatches[T any](ctx context.Context, c *Client, what string, names []string,
	request func(ctx context.Context, names []string) (rows []T, refused []error, err error)) ([]T, error) {
	all, errs := []T{}, []error{}
	rest := slices.Sorted(slices.Values(names))
	for size := firstBatch; len(rest) > 0; {
		batch := rest[:min(size, len(rest))]
		rest = rest[len(batch):]

		began := time.Now()
		bounded, done := c.withTimeout(ctx)
		rows, refused, err := request(bounded, batch)
		done()
		all, errs = append(all, rows...), append(errs, refused...)
		if err != nil {
			if len(batch) < len(names) {
				what += fmt.Sprintf(" (the request for %s failed, and %d more were not tried)", text.Abridge(batch, 3, ", "), len(rest))
			}
			return all, errors.Join(append(errs, c.explain(what, err))...)
		}

		if took := time.Since(began); took < c.o.Timeout/16 {
			size = min(2*size, maxBatch)
		} else if took > c.o.Timeout/4 {
			size = max(size/2, 1)
		}
	}
	return all, errors.Join(errs...)
}
