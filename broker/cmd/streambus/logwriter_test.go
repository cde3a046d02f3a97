package main

import (
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// logReader is the other end of a log. It stalls until resume is closed, and fails while err is set.
type logReader struct {
	resume chan struct{}
	err    error
	got    strings.Builder
}

func (r *logReader) Write(p []byte) (int, error) {
	if r.resume != nil {
		<-r.resume
	}
	if r.err != nil {
		return 0, r.err
	}
	return r.got.Write(p)
}

// text returns what was read, with each report of dropped lines reduced to their number.
func (r *logReader) text() string {
	return regexp.MustCompile(`time=\S+ level=WARN msg="log lines were dropped.*" lines=`).ReplaceAllString(r.got.String(), "dropped ")
}

func TestLogWriterReportsFailedWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r logReader
		w := &logWriter{to: &r}
		for i, err := range []error{nil, syscall.ENOSPC, syscall.EPIPE, nil, nil} {
			r.err = err
			if _, err := fmt.Fprintln(w, i); err != nil {
				t.Error(err)
			}
		}
		if want := "0\ndropped 2\n3\n4\n"; r.text() != want { // without a flush
			t.Errorf("the log is %q, want %q", r.text(), want)
		}
	})
}

func TestLogWriterOutlastsStalledReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := logReader{resume: make(chan struct{})}
		w := &logWriter{to: &r}
		const lineBytes, excess = 1024, 7
		var want strings.Builder
		start := time.Now()
		for i := range 1 + maxLogBacklog/lineBytes + excess { // the first line is with the reader
			line := fmt.Appendf(nil, "%*d\n", lineBytes-1, i)
			if i <= maxLogBacklog/lineBytes {
				want.Write(line)
			}
			_, _ = w.Write(line)
			clear(line) // slog reuses its buffer
		}
		w.flush()
		if time.Since(start) != logWriteWait+logFlushWait {
			t.Errorf("the reader delayed the broker by %v", time.Since(start))
		}
		close(r.resume)
		w.flush()
		fmt.Fprintln(w, "last")
		fmt.Fprintf(&want, "dropped %d\nlast\n", excess)
		if got := r.text(); got != want.String() {
			t.Errorf("the log has %d bytes, want %d; it ends with %q", len(got), want.Len(), got[max(0, len(got)-100):])
		}
	})
}
