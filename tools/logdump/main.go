// Command logdump prints and verifies the files of a StreamBus data directory. It is read-only and takes no lock, so it
// can run beside a broker. Package engine/inspect does the work.
package main

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/inspect"
	"github.com/streambus/streambus/engine/inspect/show"
	"github.com/streambus/streambus/internal/columns"
)

// Exit codes.
const (
	exitOK      = 0
	exitCorrupt = 1
	exitUsage   = 2 // usage error, or an unreadable path
)

func main() {
	signal.Ignore(syscall.SIGPIPE) // for `logdump … | head`, let the write return EPIPE
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

// command is the parsed command line.
type command struct {
	o      inspect.Options
	format string
	paths  []string
}

func run(args []string, stdout, stderr io.Writer) int {
	c, err := parse(args)
	if errors.Is(err, flag.ErrHelp) {
		if _, err := io.WriteString(stdout, columns.Help(help, columns.Of(stdout))); err != nil {
			return exitUsage
		}
		return exitOK
	}
	if err != nil {
		fmt.Fprintf(columns.Fit(stderr), "logdump: %v\nTry `logdump --help`.\n", err)
		return exitUsage
	}
	buffered := bufio.NewWriterSize(stdout, 64<<10)
	out := show.New(c.format == "json", buffered)
	bar := show.NewProgress(stderr)
	c.o.Plan = c.o.Verify
	if c.o.Verify { // otherwise the rows themselves show progress
		c.o.Progress = bar.Callback()
	}
	code := exitOK
	failed := 0
	for _, p := range c.paths {
		if err := inspect.Path(inspect.ReadOnly(disk.OS{}), p, c.o, out); errors.Is(err, syscall.EPIPE) {
			return codeOf(out)
		} else if err != nil {
			bar.Clear()
			fmt.Fprintf(columns.Fit(stderr), "logdump: %v\n", explain(err))
			code = exitUsage
			failed++
		}
	}
	bar.Clear()
	if err := buffered.Flush(); err != nil && !errors.Is(err, syscall.EPIPE) {
		fmt.Fprintf(columns.Fit(stderr), "logdump: %v\n", err)
		return exitUsage
	}
	if c.o.Verify && failed < len(c.paths) {
		damage, notes := out.Found()
		fmt.Fprintf(columns.Fit(stderr), "logdump: %d corrupt, %d notes\n", damage, notes)
	}
	return max(code, codeOf(out))
}

func codeOf(p *show.Printer) int {
	if damage, _ := p.Found(); damage > 0 {
		return exitCorrupt
	}
	return exitOK
}

// parse parses the command line. Unlike package flag, it also accepts flags after paths.
func parse(args []string) (c command, err error) {
	set := flag.NewFlagSet("logdump", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	set.StringVar(&c.format, "format", "text", "")
	set.BoolVar(&c.o.Verify, "verify", false, "")
	set.BoolVar(&c.o.Records, "records", false, "")
	set.BoolVar(&c.o.Values, "values", false, "")
	set.BoolVar(&c.o.Compacted, "compacted", false, "")
	set.Int64Var(&c.o.Max, "max", 0, "")
	from := set.Int64("from", 0, "")
	for rest := args; len(rest) > 0; {
		if err := set.Parse(rest); err != nil {
			return c, err
		}
		if rest = set.Args(); len(rest) > 0 {
			c.paths, rest = append(c.paths, rest[0]), rest[1:]
		}
	}
	c.o.From = batch.Offset(*from)
	c.o.Records = c.o.Records || c.o.Values
	switch {
	case c.format != "text" && c.format != "json":
		return c, fmt.Errorf("--format=%s: want text or json", c.format)
	case c.o.Max < 0 || *from < 0:
		return c, fmt.Errorf("--max and --from must not be negative")
	case c.o.Verify && (c.o.Records || c.o.Max > 0 || *from > 0):
		return c, fmt.Errorf("--verify cannot be combined with --records, --values, --from or --max")
	case len(c.paths) == 0:
		return c, fmt.Errorf("want a file, a log directory or a data directory")
	}
	for i, p := range c.paths {
		if c.paths[i], err = filepath.Abs(p); err != nil {
			return c, err
		}
	}
	return c, nil
}

// explain adds advice to an error.
func explain(err error) error {
	switch {
	case errors.Is(err, os.ErrPermission):
		return fmt.Errorf("%w; run logdump as the broker's user", err)
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("%w; check the path (a running broker may have just deleted the file)", err)
	}
	return err
}
