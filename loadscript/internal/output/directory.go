package output

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
)

// signatures tells, by a file's name, how it begins if loadscript wrote it. A name proves nothing, because users keep their
// own files beside the results. The patterns also match the files of earlier releases.
var signatures = map[string]*regexp.Regexp{
	ResultsFile:       regexp.MustCompile(`^\{\s*"schema": ?\d+,\s*"run_id"`),
	SeriesFile:        regexp.MustCompile(`^scenario,t_s,`),
	LatencyFile:       regexp.MustCompile(`^#\[Histogram log format.*\n(["#].*\n)*($|Tag=(produce|process|e2e|reply|generator)\.)`),
	EventsFile:        regexp.MustCompile(`^\{"scenario":".*"t_ns":`),
	BenchFile:         regexp.MustCompile(`(?m)^Unit records/s better=`),
	JUnitFile:         regexp.MustCompile(`<testsuites name="loadscript `),
	PageFile:          regexp.MustCompile(` - loadscript</title>`),
	"compare.html":    regexp.MustCompile(` - loadscript compare</title>`),
	"sweep.html":      regexp.MustCompile(` - loadscript sweep</title>`),
	"sweep.svg":       regexp.MustCompile(`^<svg [^>]*class="sweep"`),
	"sweep.csv":       regexp.MustCompile(`^variant,offered_rate,achieved_rate,`),
	"segment.json.gz": regexp.MustCompile(`^\{"head":\{"schema":`),
	"hooks.log":       regexp.MustCompile(`^== (\d{4}-\d\d-\d\dT|loadscript )`),
}

// PrepareDir creates a results directory if it is missing, and checks that a run can write there. It changes no file.
func PrepareDir(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := CheckReplaceable(dir, ResultsFile, SeriesFile, LatencyFile, EventsFile, BenchFile, JUnitFile, PageFile); err != nil {
		return err
	}
	probe, err := os.CreateTemp(dir, ".probe-")
	if err != nil {
		return err
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()))
}

// CheckReplaceable returns an error if one of the named result files in dir has content that loadscript did not write.
func CheckReplaceable(dir string, names ...string) error {
	for _, name := range names {
		if !Replaceable(filepath.Join(dir, name), signatures[name]) {
			return fmt.Errorf("the results would replace %s, which is not from an earlier run: move it, or choose another directory with --out", name)
		}
	}
	return nil
}

// RemoveOwn removes those of the named result files in dir that loadscript wrote.
func RemoveOwn(dir string, names ...string) error {
	for _, name := range names {
		if CheckReplaceable(dir, name) != nil {
			continue
		}
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("report: removing the results of an earlier run: %w", err)
		}
	}
	return nil
}

// signatureBytes is how much of a file's start a signature is looked for in.
const signatureBytes = 64 << 10

// Replaceable reports whether writing to path loses nothing of the user's: there is no file with content, or its start
// matches the signature.
func Replaceable(path string, signature *regexp.Regexp) bool {
	if st, err := os.Stat(path); err != nil || !st.Mode().IsRegular() || st.Size() == 0 {
		return true
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close() // read-only
	var content io.Reader = f
	if filepath.Ext(path) == ".gz" {
		if content, err = gzip.NewReader(f); err != nil {
			return false
		}
	}
	// A run that was killed can leave a gzip header without data.
	start, err := io.ReadAll(io.LimitReader(content, signatureBytes))
	return signature.Match(start) || (len(start) == 0 && errors.Is(err, io.ErrUnexpectedEOF))
}
