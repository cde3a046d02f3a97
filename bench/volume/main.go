//go:build linux

// Volume runs a command with TMPDIR on a model of a cloud's network volume, so that a benchmark shows what round trips and
// provisioned limits cost. A local SSD hides both.
//
// The volume is a loop device on a FUSE file in memory (fuse.go), with a real file system on it. Its limits (limits.go)
// therefore bind the kernel's write-back and the journal too.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

const help = `volume runs a command with TMPDIR on a model of a cloud's network volume.

Usage:
  volume [flags] COMMAND...

Reads and writes share the limits, an operation has at most 256 KiB, and there is no volatile cache. The volume is in
memory, takes some CPU, and is gone when the command ends. It needs root, /dev/fuse, losetup and mkfs.

Flags:
  -limits LIMITS   THROUGHPUT,IOPS,LATENCY, such as 1000MB/s,16000,1ms; or cloud, the default: ` + cloud + `
                   A further PAUSE/PERIOD, as in cloud,100ms/6s, stops the volume for 100 ms in every 6 s.
                   Repeat the flag for several volumes, which pause in turn. TMPDIR is on the first, and
                   ` + dirsEnv + ` lists them all, separated by colons.
  -size SIZE       of each volume; default 8GiB
  -fs TYPE         ext4 (default) or xfs

The exit code is the command's, or 2 if the volume could not be set up.
`

const (
	// describedEnv tells bench/record about the volume.
	describedEnv = "STREAMBUS_BENCH_VOLUME"
	// dirsEnv lists the directories of all volumes.
	dirsEnv = "STREAMBUS_BENCH_VOLUME_DIRS"
	// privateEnv marks the process that has its own mount namespace, whose mounts end with it.
	privateEnv = "STREAMBUS_BENCH_VOLUME_PRIVATE"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if exit, ok := err.(*exec.ExitError); ok { // only the command's own error is not wrapped
		os.Exit(max(exit.ExitCode(), 1))
	} else if err != nil {
		fmt.Fprintln(os.Stderr, "volume:", err)
		os.Exit(2)
	}
}

// request is the parsed command line.
type request struct {
	volumes []limits
	size    int64
	fs      string
	command []string
}

func parse(args []string) (q request, err error) {
	f := flag.NewFlagSet("volume", flag.ContinueOnError)
	f.SetOutput(io.Discard)
	var volumes []string
	f.Func("limits", "", func(text string) error {
		volumes = append(volumes, text)
		return nil
	})
	size := f.String("size", "8GiB", "")
	f.StringVar(&q.fs, "fs", "ext4", "")
	if err := f.Parse(args); err != nil {
		return q, err
	}

	if volumes == nil {
		volumes = []string{"cloud"}
	}
	for i, text := range volumes {
		l, err := parseLimits(text)
		if err != nil {
			return q, err
		}
		l.offset = l.period / time.Duration(len(volumes)) * time.Duration(i)
		q.volumes = append(q.volumes, l)
	}
	if q.size, err = parseSize(*size); err != nil {
		return q, err
	}
	if mkfsOptions[q.fs] == nil {
		return q, fmt.Errorf("-fs %s: want ext4 or xfs", q.fs)
	}
	if q.command = f.Args(); len(q.command) == 0 {
		return q, errors.New("want a command to run (see -help)")
	}
	return q, nil
}

func run(ctx context.Context, args []string, out io.Writer) error {
	q, err := parse(args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		_, err = io.WriteString(out, help)
		return err
	case err != nil:
		return err
	case os.Geteuid() != 0:
		return errors.New("a loop device needs root: run it with sudo -E")
	case os.Getenv(privateEnv) == "":
		cmd := command(ctx, append([]string{"/proc/self/exe"}, args...), privateEnv+"=1")
		cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
		return cmd.Run()
	}
	var m mounted
	for i := 0; i < len(q.volumes) && err == nil; i++ {
		err = m.mount(q, q.volumes[i])
	}
	if err == nil {
		err = command(ctx, q.command, privateEnv+"=", "TMPDIR="+m.dirs[0], dirsEnv+"="+strings.Join(m.dirs, ":"),
			describedEnv+"="+q.volumes[0].String()).Run()
	}
	if failed := m.remove(); failed != nil {
		return errors.Join(err, failed)
	}
	return err
}

func command(ctx context.Context, args []string, env ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), os.Stdin, os.Stdout, os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	return cmd
}
