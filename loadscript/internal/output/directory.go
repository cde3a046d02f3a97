package output

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
)

// PrepareDir creates a results directory if it is missing, and checks that a run can write there. It changes no file.
// A directory that no run has used must not have a file that the run would replace, such as the user's own events.jsonl.
func PrepareDir(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	used := bytes.HasPrefix(head(dir, SeriesFile), []byte("scenario,t_s,")) || bytes.Contains(head(dir, ResultsFile), []byte(`"run_id"`))
	names := []string{ResultsFile, SeriesFile, LatencyFile, EventsFile, BenchFile, JUnitFile, PageFile}
	if i := slices.IndexFunc(names, func(name string) bool { return len(head(dir, name)) > 0 }); i >= 0 && !used {
		return fmt.Errorf("the results would replace %s, which is not from an earlier run: move it, or choose another directory with --out", names[i])
	}
	probe, err := os.CreateTemp(dir, ".probe-")
	if err != nil {
		return err
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()))
}

// head returns the first bytes of a regular file, or nil if it cannot be read.
func head(dir, name string) []byte {
	path := filepath.Join(dir, name)
	if st, err := os.Stat(path); err != nil || !st.Mode().IsRegular() {
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close() // read-only
	start, _ := io.ReadAll(io.LimitReader(f, 64))
	return start
}
