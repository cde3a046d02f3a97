//go:build !linux || portable

package uring

import "errors"

func openQueue(int) (queue, error) { return nil, errors.New("only Linux has it") }
