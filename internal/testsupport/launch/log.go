package launch

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
)

// tailBytes is how much of a log an error shows.
const tailBytes = 4 << 10

// bugMarkers report an internal error, which the broker may have survived.
var bugMarkers = []string{"BUG:", "panic:", "WARNING: DATA RACE"}

// Log collects output. The zero value is empty. It is safe for concurrent use.
type Log struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Tail returns the whole lines among the last n bytes, or those bytes if they are part of one line.
func (l *Log) Tail(n int) string {
	text := strings.TrimSpace(l.String())
	if len(text) <= n {
		return text
	}
	text = text[len(text)-n:]
	return text[strings.IndexByte(text, '\n')+1:]
}

// SaveIfFailed writes the log to a file that outlives the test, if the test has failed, and logs the file's path.
func (l *Log) SaveIfFailed(t testing.TB, of string) {
	t.Helper()
	if !t.Failed() {
		return
	}
	test, _, _ := strings.Cut(t.Name(), "/")
	f, err := os.CreateTemp("", test+"-*.log")
	if err == nil {
		_, err = f.WriteString(l.String())
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		t.Logf("the log of %s cannot be saved (%v); it ends with:\n%s", of, err, l.Tail(tailBytes))
		return
	}
	t.Logf("the log of %s is in %s", of, f.Name())
	if os.Getenv("CI") != "" { // Its files are gone when somebody reads the failure.
		t.Logf("it ends with:\n%s", l.Tail(tailBytes))
	}
}

// FindBug returns an error that quotes the log if a broker's log reports an internal error.
func FindBug(log string) error {
	for _, marker := range bugMarkers {
		if at := strings.Index(log, marker); at >= 0 {
			at = strings.LastIndexByte(log[:at], '\n') + 1
			return fmt.Errorf("a broker logged a bug:\n%s", log[at:min(at+tailBytes, len(log))])
		}
	}
	return nil
}

// CheckLog fails the test if a broker's log reports an internal error.
func CheckLog(t testing.TB, log string) {
	t.Helper()
	if err := FindBug(log); err != nil {
		t.Error(err)
	}
}
