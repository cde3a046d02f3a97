package main

import (
	"bytes"
	"io"
	"log/slog"
	"sync"
	"time"
)

const (
	maxLogBacklog = 1 << 20               // bytes that wait for a stalled reader
	logWriteWait  = 10 * time.Millisecond // the longest that a reader can delay a caller
	logFlushWait  = 2 * time.Second       // the longest that a reader can delay the exit
)

// logWriter keeps the reader of the log from stopping the broker. While the reader keeps up, Write returns after the
// line is written, so a crash loses none. Otherwise lines queue up to a limit and are then dropped, as are those whose
// write fails. The first line after a gap says how many are missing. It is safe for concurrent use.
type logWriter struct {
	to io.Writer

	mu      sync.Mutex
	queue   []logLine
	backlog int           // bytes in queue
	drained chan struct{} // closed when drain exits; nil while it is not running

	lost int // dropped lines that are not reported yet; drain owns it
}

type logLine struct {
	text         []byte
	droppedAfter int // lines that did not fit behind this one
}

// Write takes one line. It never fails.
func (w *logWriter) Write(line []byte) (int, error) {
	if started := w.enqueue(line); started != nil {
		awaitFor(started, logWriteWait)
	}
	return len(line), nil
}

// enqueue starts drain if it is not running, and then returns the channel that it will close.
func (w *logWriter) enqueue(line []byte) (started <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.backlog >= maxLogBacklog {
		w.queue[len(w.queue)-1].droppedAfter++
		return nil
	}
	w.queue, w.backlog = append(w.queue, logLine{text: bytes.Clone(line)}), w.backlog+len(line)
	if w.drained != nil {
		return nil
	}
	w.drained = make(chan struct{})
	go w.drain()
	return w.drained
}

// drain writes the queue, and exits when it is empty.
func (w *logWriter) drain() {
	for line, ok := w.next(); ok; line, ok = w.next() {
		w.reportLost()
		if _, err := w.to.Write(line.text); err != nil {
			w.lost++
		}
		w.lost += line.droppedAfter
		w.reportLost()
	}
}

func (w *logWriter) next() (line logLine, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.queue) == 0 {
		close(w.drained)
		w.queue, w.drained = nil, nil
		return logLine{}, false
	}
	line, w.queue[0] = w.queue[0], logLine{}
	w.queue, w.backlog = w.queue[1:], w.backlog-len(line.text)
	return line, true
}

func (w *logWriter) reportLost() {
	if w.lost == 0 {
		return
	}
	var notice bytes.Buffer
	slog.New(slog.NewTextHandler(&notice, nil)).Warn("log lines were dropped, because the log's reader was stalled or a write failed",
		"lines", w.lost)
	if _, err := w.to.Write(notice.Bytes()); err == nil {
		w.lost = 0
	}
}

// flush gives the reader a moment to take the queued lines before the process exits.
func (w *logWriter) flush() {
	w.mu.Lock()
	drained := w.drained
	w.mu.Unlock()
	if drained != nil {
		awaitFor(drained, logFlushWait)
	}
}

// awaitFor returns when done is closed, or after the timeout.
func awaitFor(done <-chan struct{}, timeout time.Duration) {
	select {
	case <-done:
	case <-time.After(timeout):
	}
}
