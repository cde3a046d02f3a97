//go:build !linux

package datafile

import "os"

func prefetch(*os.File, int64, int64) {}
