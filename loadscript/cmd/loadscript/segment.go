package main

import (
	"compress/gzip"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/streambus/streambus/loadscript/internal/evaluate/distributed"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// segmentFlags holds --segment and its related flags.
type segmentFlags struct {
	segment, start, runID string
}

// partialFile holds a segment's partial results, for `loadscript merge`.
const partialFile = "segment.json.gz"

func (f *segmentFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.segment, "segment", "",
		"run one segment of a distributed run, such as `2/4`; `loadscript merge` combines the results")
	flags.StringVar(&f.runID, "run-id", "", "unique `name` of the run, the same for all of its segments")
	flags.StringVar(&f.start, "start-at", "",
		"start `time` of the segments, such as 2026-12-18T16:00:00Z; default: as soon as all are ready")
}

// read validates the flags. runID is 0 if none was given.
func (f *segmentFlags) read(flags *pflag.FlagSet, p *plan.Plan, brokers []string,
	repeats *repeatFlags) (g workload.Segment, runID uint64, err error) {
	if f.runID != "" {
		sum := fnv.New64a()
		_, _ = io.WriteString(sum, f.runID) // cannot fail
		runID = sum.Sum64() | 1
	}
	if f.segment == "" {
		if f.start != "" {
			return g, 0, usagef("--start-at requires --segment, such as --segment 1/4")
		}
		return g, runID, nil
	}
	var rest string
	if n, _ := fmt.Sscanf(f.segment+" .", "%d/%d %s", &g.Index, &g.Of, &rest); n != 3 || rest != "." || g.Index < 1 ||
		g.Index > g.Of || g.Of > workload.MaxSegments {
		return g, 0, usagef("--segment %s: want INDEX/COUNT, such as 1/4 to 4/4, with at most %d segments", f.segment, workload.MaxSegments)
	}
	if f.start != "" {
		if g.Start, err = time.Parse(time.RFC3339, f.start); err != nil {
			return g, 0, usagef("--start-at %s: want a time such as %s", f.start, time.Now().Add(time.Minute).UTC().Format(time.RFC3339))
		}
		if time.Until(g.Start) < 0 {
			return g, 0, usagef("--start-at %s is in the past: it is now %s", f.start, time.Now().UTC().Format(time.RFC3339))
		}
	}
	switch {
	case f.runID == "":
		return g, 0, usagef("--segment needs --run-id NAME, which must be the same for all segments")
	case len(brokers) == 0:
		return g, 0, usagef("--segment needs --brokers: all segments load the same cluster")
	case repeats.enabled():
		return g, 0, usagef("--segment and --repeat are mutually exclusive: each run needs its own --run-id")
	}
	if err := g.Validate(p); err != nil {
		return g, 0, usagef("%v", err)
	}
	return g, runID, nil
}

// partialWriter writes partialFile, under a temporary name until Start. close returns any write error.
type partialWriter struct {
	file *os.File
	zip  *gzip.Writer
}

func createPartial(dir string) (*partialWriter, error) {
	if err := output.CheckReplaceable(dir, partialFile); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(dir, "."+partialFile+"-")
	if err != nil {
		return nil, err
	}
	return &partialWriter{f, gzip.NewWriter(f)}, nil
}

func (p *partialWriter) Write(b []byte) (int, error) { return p.zip.Write(b) }

// Update implements output.Output. The runner writes the partial results itself.
func (*partialWriter) Update(*report.Results) {}

// Start implements output.Output. It replaces the file of an earlier run.
func (p *partialWriter) Start() error {
	return errors.Join(p.file.Chmod(0o644), os.Rename(p.file.Name(), filepath.Join(filepath.Dir(p.file.Name()), partialFile)))
}

// Close implements output.Output.
func (p *partialWriter) Close() error {
	_ = os.Remove(p.file.Name()) // gone after Start
	return errors.Join(p.zip.Close(), p.file.Close())
}

const mergeLong = `Combines the results of a distributed run's segments and evaluates them as one run. Counts, histograms and
verification data are merged, so percentiles, thresholds and invariants cover the whole run. Copy the results
directories to one machine first; only ` + partialFile + ` is needed from each. The exit code is that of the run.`

func newMerge(stdout, stderr io.Writer) *cobra.Command {
	opts := runOptions{Stdout: stdout, Stderr: stderr}
	cmd := &cobra.Command{
		Use: "merge DIR…", Short: "Merge the segments of a distributed run", Long: mergeLong,
		Example: `  loadscript run soak.star --brokers host:9092 --run-id today \
      --segment 1/2 --out r1     # on machine 1
  loadscript run soak.star --brokers host:9092 --run-id today \
      --segment 2/2 --out r2     # on machine 2
  loadscript merge r1 r2 --out all`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usagef("merge needs the results directories of all segments: loadscript merge r1 r2 --out all")
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error {
			if err := checkFormat(opts.Format, "kafka-perf"); err != nil {
				return err
			}
			if opts.Out == "" {
				opts.Out = filepath.Join("loadscript-results", "merged-"+time.Now().Format("20060102-150405"))
			}
			if code := merge(args, opts); code != plan.ExitPass {
				return &exit{code: code}
			}
			return nil
		},
	}
	cmd.Flags().StringVarP(&opts.Out, "out", "o", "", "`directory` for the results (default loadscript-results/merged-TIME)")
	cmd.Flags().StringVar(&opts.Format, "format", "text", "summary format: `text|json|kafka-perf`")
	return cmd
}

func merge(dirs []string, opts runOptions) plan.ExitCode {
	fail := func(code plan.ExitCode, format string, a ...any) plan.ExitCode {
		output.Printf(opts.Stderr, "loadscript: "+format+"\n", a...)
		return code
	}
	var partials []*distributed.Partial
	for _, dir := range dirs {
		f, err := os.Open(filepath.Join(dir, partialFile))
		if errors.Is(err, fs.ErrNotExist) {
			return fail(plan.ExitConfig, "%s contains no %s: is it a results directory of `loadscript run --segment`?", dir, partialFile)
		}
		if err != nil {
			return fail(plan.ExitConfig, "%v", err)
		}
		defer f.Close() // read-only
		unzipped, err := gzip.NewReader(f)
		if err != nil {
			return fail(plan.ExitConfig, "%s: %v", f.Name(), err)
		}
		p, err := distributed.ReadPartial(unzipped)
		if err != nil {
			return fail(plan.ExitConfig, "%s: %v", f.Name(), err)
		}
		partials = append(partials, p)
	}

	// Merge finds an unfinished segment only at its end, so the files are recorded apart from the earlier results.
	var staged string
	files, err := output.NewRecorder(partials[0].Plan()), output.PrepareDir(opts.Out)
	if err == nil {
		staged, err = os.MkdirTemp(opts.Out, ".merge-")
	}
	if err == nil {
		defer os.RemoveAll(staged)
		err = files.Open(staged)
	}
	if err != nil {
		return fail(plan.ExitConfig, "results directory %s: %s", opts.Out, describeFileError(err))
	}
	res, err := distributed.Merge(partials, distributed.MergeOptions{Sink: files})
	if e := files.Close(); e != nil && err == nil {
		return fail(plan.ExitInternal, "%s", describeFileError(e))
	}
	if err != nil {
		return fail(plan.ExitConfig, "%v", err)
	}
	if err := output.MoveRecording(staged, opts.Out); err != nil {
		return fail(plan.ExitInternal, "results directory %s: %s", opts.Out, describeFileError(err))
	}
	res.Version = programVersion()
	return deliver(res, opts)
}
