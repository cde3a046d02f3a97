package main

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/output/live"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// liveOptions configure the export of live metrics.
type liveOptions struct {
	Prometheus  string // host:port to serve on
	RemoteWrite string // URL to send to
}

// serveReport starts the server of --live-report, which all runs of --repeat share.
func serveReport(port string, p *plan.Plan, stderr io.Writer) (*live.Report, error) {
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return nil, usagef("--live-report %s: want a port, such as 5665; the report is served only on 127.0.0.1", port)
	}
	server, err := live.ServeReport(uint16(number), &report.Results{Script: p.Script, Started: time.Now(), Partial: true, Plan: p})
	if err != nil {
		return nil, usagef("--live-report %s: %v: choose another port, or 0 for a free one", port, err)
	}
	output.Printf(stderr, "live report at %s\n", server.URL())
	return server, nil
}

// outputs are the files and exporters that are written during a run.
type outputs struct {
	earlierLogs earlierLogs

	sink        report.Sink // nil if there are no outputs
	files       *output.Recorder
	checkpoints *output.Checkpointer
	partial     *partialWriter // only with --segment
	metrics     *live.Metrics
	server      *live.Server
	pusher      *live.Pusher
	code        plan.ExitCode

	opts     runOptions
	note     func(string)
	begun    bool  // the files have replaced those of an earlier run
	beginErr error // why they could not
}

// openOutputs opens the requested outputs before the run, so that errors surface early. It leaves the files of an
// earlier run alone: see begin.
func openOutputs(p *plan.Plan, opts runOptions, note func(string)) (_ *outputs, err error) {
	o := &outputs{opts: opts, note: note}
	var tee output.Tee
	defer func() {
		if err != nil {
			o.close(io.Discard) // report the original error
		}
	}()
	if opts.Out != "" {
		if err := output.PrepareDir(opts.Out); err != nil {
			return nil, fmt.Errorf("results directory %s: %s", opts.Out, describeFileError(err))
		}
		o.files = output.NewRecorder(p)
		tee = append(tee, o.files)
		o.checkpoints = output.NewCheckpointer(opts.Out, func(err error) {
			note("cannot save the partial results: " + describeFileError(err) + "; the run continues")
		})
		if opts.Segment.Of > 0 {
			if o.partial, err = createPartial(opts.Out); err != nil {
				return nil, fmt.Errorf("results directory %s: %s", opts.Out, describeFileError(err))
			}
		}
	}
	if opts.Live != (liveOptions{}) {
		metrics := live.NewMetrics(p, programVersion())
		tee, o.metrics = append(tee, metrics), metrics
		if opts.Live.Prometheus != "" {
			if o.server, err = live.Serve(opts.Live.Prometheus, metrics); err != nil {
				return nil, fmt.Errorf("--prometheus %s: %w: want a free local host:port, for example :9100", opts.Live.Prometheus, err)
			}
			if !opts.Quiet {
				note(fmt.Sprintf("metrics at http://%s/metrics", o.server.Addr))
			}
		}
		if opts.Live.RemoteWrite != "" {
			o.pusher, err = live.NewPusher(opts.Live.RemoteWrite, metrics,
				func(err error) { note(fmt.Sprintf("remote write: %v; the run continues", err)) })
			if err != nil {
				return nil, fmt.Errorf("--remote-write: %w", err)
			}
		}
	}
	if len(tee) > 0 {
		o.sink = tee
	}
	return o, nil
}

// begin replaces the results of an earlier run with this run's files. It is called once the run can no longer be refused,
// and does nothing after that. An error fails the run when it ends, like any other error of these files.
func (o *outputs) begin() {
	if o.begun {
		return
	}
	o.begun = true
	o.earlierLogs.discard()
	if o.opts.RemoveEarlier != nil {
		o.beginErr = o.opts.RemoveEarlier()
	}
	if o.files != nil {
		o.beginErr = errors.Join(o.beginErr, o.files.Open(o.opts.Out))
	}
	if o.partial != nil {
		o.beginErr = errors.Join(o.beginErr, o.partial.keep())
	}
	if o.beginErr != nil {
		o.note("cannot write the results: " + describeFileError(o.beginErr) + "; the run continues")
	}
}

// close closes all outputs and reports their errors. An incomplete file fails the run; undelivered metrics do not,
// since the report has them. It is idempotent.
func (o *outputs) close(stderr io.Writer) plan.ExitCode {
	if o.checkpoints != nil {
		o.checkpoints.Close()
		o.checkpoints = nil
	}
	if o.pusher != nil {
		if err := o.pusher.Close(); err != nil {
			output.Printf(stderr, "loadscript: %v\n", err)
		}
		o.pusher = nil
	}
	if o.server != nil {
		if err := o.server.Close(); err != nil {
			output.Printf(stderr, "loadscript: stop metrics server: %v\n", err)
		}
		o.server = nil
	}
	if o.partial != nil {
		if err := o.partial.close(); err != nil {
			output.Printf(stderr, "loadscript: %s is incomplete, so this segment cannot be merged: %s\n", partialFile, describeFileError(err))
			o.code = plan.ExitInternal
		}
		o.partial = nil
	}
	if o.files != nil {
		if err := errors.Join(o.beginErr, o.files.Close()); err != nil {
			output.Printf(stderr, "loadscript: the files written during the run are incomplete: %s\n", describeFileError(err))
			o.code = plan.ExitInternal
		}
		o.files = nil
	}
	return o.code
}

// describeFileError formats a file error with advice.
func describeFileError(err error) string {
	text := strings.ReplaceAll(err.Error(), "\n", "; ")
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return text + " (free some space, or choose another directory with --out)"
	case errors.Is(err, os.ErrPermission), errors.Is(err, syscall.EROFS):
		return text + " (choose a writable directory with --out)"
	}
	return text
}

// programVersion returns the version string used in results and metrics.
func programVersion() string {
	b := readBuildInfo()
	commit := b.Commit
	if len(commit) > 12 {
		commit = commit[:12]
	}
	if b.Dirty {
		commit += ", changed"
	}
	return fmt.Sprintf("%s (%s)", b.Version, commit)
}

// loadStatement matches a script's load statements, whose module names are always literals.
var loadStatement = regexp.MustCompile(`(?m)^\s*load\(\s*["']([^"']+)["']`)

// maxSources limits the files that are hashed.
const maxSources = 64

// sources returns the script and the local modules that it loads, with their hashes. It skips files that are no longer
// readable, since the plan is already built.
func sources(script string) (list []report.Source) {
	read := os.ReadFile
	if bundled(script) {
		read = readBundled
	}
	root := filepath.Dir(script)
	todo, seen := []string{script}, map[string]bool{}
	for len(todo) > 0 && len(list) < maxSources {
		path := todo[0]
		todo = todo[1:]
		if seen[path] {
			continue
		}
		seen[path] = true
		text, err := read(path)
		if err != nil {
			continue
		}
		sum := sha256.Sum256(text)
		list = append(list, report.Source{Path: path, SHA256: hex.EncodeToString(sum[:])})
		for _, m := range loadStatement.FindAllSubmatch(text, -1) {
			switch name := string(m[1]); {
			case strings.HasPrefix(name, "//"):
				todo = append(todo, filepath.Join(root, name[2:]))
			case strings.HasPrefix(name, ":"):
				todo = append(todo, filepath.Join(filepath.Dir(path), name[1:]))
			}
		}
	}
	return list
}
