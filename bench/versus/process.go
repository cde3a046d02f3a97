package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/streambus/streambus/bench/support/regression"
	"github.com/streambus/streambus/internal/tempdir"
)

// process is a running test program. It is paused between its samples, so that another one can take turns with it, and
// neither repeats its setup.
type process struct {
	cmd    *exec.Cmd
	lines  *bufio.Scanner
	stderr bytes.Buffer
	output []byte // all but the discarded results
}

// start runs the matching benchmarks of a program count times each, in a temporary directory. The caller must call close.
func start(ctx context.Context, program, pattern, benchtime string, count int) (*process, error) {
	program, err := filepath.Abs(program)
	if err != nil {
		return nil, err
	}
	tmp, err := os.MkdirTemp(tempdir.OnDisk(), "streambus-bench-")
	if err != nil {
		return nil, err
	}

	p := &process{cmd: exec.CommandContext(ctx, program, "-test.run", "^$", "-test.bench", pattern, "-test.benchmem",
		"-test.benchtime", benchtime, "-test.count", strconv.Itoa(count))}
	p.cmd.Dir, p.cmd.Env, p.cmd.Stderr = tmp, append(os.Environ(), "TMPDIR="+tmp, "GOTMPDIR="+tmp), &p.stderr
	stdout, err := p.cmd.StdoutPipe()
	if err == nil {
		p.lines, err = bufio.NewScanner(stdout), p.cmd.Start()
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(tmp))
	}
	return p, nil
}

// all waits for the program's end, and returns its results.
func (p *process) all() (regression.Samples, error) {
	for p.lines.Scan() {
		p.output = fmt.Appendln(p.output, p.lines.Text())
	}
	if err := p.cmd.Wait(); err != nil {
		return nil, p.failure(err)
	}
	return regression.Parse(p.output, p.cmd.Path)
}

// sample resumes the program for one more result of the named benchmark. That takes two repetitions, because the first
// includes the pause or the setup.
func (p *process) sample(name string) (regression.Samples, error) {
	_ = p.cmd.Process.Signal(syscall.SIGCONT) // If the program has ended, so has its output.
	defer func() { _ = p.cmd.Process.Signal(syscall.SIGSTOP) }()

	discarded := false
	for p.lines.Scan() {
		// A benchmark that fails leaves a line without a result, and the rest of the output says why.
		got, _ := regression.Parse(p.lines.Bytes(), p.cmd.Path)
		if got[name] != nil && !discarded {
			discarded = true
			continue
		}
		p.output = fmt.Appendln(p.output, p.lines.Text())
		if got[name] != nil {
			return got, nil
		}
	}
	return nil, p.failure(cmp.Or(p.cmd.Wait(), errors.New(name+" gave no result")))
}

func (p *process) failure(err error) error {
	return fmt.Errorf("%s: %w\n%s%s", p.cmd.Path, err, p.output, &p.stderr)
}

// close ends the program, and removes its files.
func (p *process) close() {
	_ = p.cmd.Process.Kill() // It may have ended.
	_ = p.cmd.Wait()
	_ = os.RemoveAll(p.cmd.Dir)
}
