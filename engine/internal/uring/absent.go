//go:build !iouring || !linux || portable

package uring

import "errors"

// Built reports whether the program was built with io_uring.
const Built = false

func openQueue(int) (queue, error) {
	return nil, errors.New("not included in this build; use `make build` or `go install -tags iouring -ldflags=-checklinkname=0`")
}
