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
	"slices"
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

	list    []openOutput
	sinks   output.Tee
	partial *partialWriter // only with --segment
	code    plan.ExitCode

	opts  runOptions
	note  func(string)
	begun bool // the files have replaced those of an earlier run
}

type openOutput struct {
	output.Output
	// incomplete says what an error of the output means, which then fails the run. It is empty for metrics, since the
	// report has them too.
	incomplete string
}

const filesIncomplete = "the files written during the run are incomplete"

func (o *outputs) add(out output.Output, incomplete string) {
	o.list = append(o.list, openOutput{out, incomplete})
	if sink, ok := out.(report.Sink); ok {
		o.sinks = append(o.sinks, sink)
	}
}

// openOutputs opens the requested outputs before the run, so that errors surface early. It leaves the files of an
// earlier run alone: see begin.
func openOutputs(p *plan.Plan, opts runOptions, note func(string)) (*outputs, error) {
	o := &outputs{opts: opts, note: note}
	err := o.openFiles(p)
	if err != nil {
		err = fmt.Errorf("results directory %s: %s", opts.Out, describeFileError(err))
	} else {
		err = o.openExporter(p)
	}
	if err != nil {
		o.close(io.Discard) // The caller reports the original error.
		return nil, err
	}
	return o, nil
}

func (o *outputs) openFiles(p *plan.Plan) error {
	if o.opts.Out == "" {
		return nil
	}
	dir, err := output.OpenDir(o.opts.Out, p, func(err error) {
		o.note("cannot save the partial results: " + describeFileError(err) + "; the run continues")
	})
	if err != nil {
		return err
	}
	o.add(dir, filesIncomplete)

	if o.opts.Segment.Of > 0 {
		if o.partial, err = createPartial(o.opts.Out); err != nil {
			return err
		}
		o.add(o.partial, partialFile+" is incomplete, so this segment cannot be merged")
	}
	return nil
}

func (o *outputs) openExporter(p *plan.Plan) (err error) {
	opts := o.opts.Live
	if opts == (liveOptions{}) {
		return nil
	}
	e := &live.Exporter{Metrics: live.NewMetrics(p, programVersion())}
	o.add(e, "")

	if opts.Prometheus != "" {
		if e.Server, err = live.Serve(opts.Prometheus, e.Metrics); err != nil {
			return fmt.Errorf("--prometheus %s: %w: want a free local host:port, for example :9100", opts.Prometheus, err)
		}
		if !o.opts.Quiet {
			o.note(fmt.Sprintf("metrics at http://%s/metrics", e.Server.Addr))
		}
	}
	if opts.RemoteWrite != "" {
		e.Pusher, err = live.NewPusher(opts.RemoteWrite, e.Metrics,
			func(err error) { o.note(fmt.Sprintf("remote write: %v; the run continues", err)) })
		if err != nil {
			return fmt.Errorf("--remote-write: %w", err)
		}
	}
	return nil
}

// begin replaces the results of an earlier run with this run's files. It is called once the run can no longer be refused,
// and does nothing after that. An error fails the run when it ends, like any other error of these files.
func (o *outputs) begin() {
	if o.begun {
		return
	}
	o.begun = true

	var err error
	o.earlierLogs.discard()
	if o.opts.RemoveEarlier != nil {
		err = o.opts.RemoveEarlier()
	}
	for _, out := range o.list {
		err = errors.Join(err, out.Start())
	}
	if err != nil {
		o.code = plan.ExitInternal
		o.note("cannot write the results: " + describeFileError(err) + "; the run continues")
	}
}

func (o *outputs) update(res *report.Results) {
	for _, out := range o.list {
		out.Update(res)
	}
}

// close closes all outputs and reports their errors. It is idempotent.
func (o *outputs) close(stderr io.Writer) plan.ExitCode {
	for _, out := range slices.Backward(o.list) {
		switch err := out.Close(); {
		case err == nil:
		case out.incomplete == "":
			output.Printf(stderr, "loadscript: %v\n", err)
		default:
			output.Printf(stderr, "loadscript: %s: %s\n", out.incomplete, describeFileError(err))
			o.code = plan.ExitInternal
		}
	}
	o.list = nil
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
