//go:build clients

package clients

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"syscall"
)

// kcatDriver runs kcat. It buffers its input and commits only when that ends, so each burst starts a new process for each partition.
type kcatDriver struct {
	r         *reporters
	consumers sync.Map // context.CancelFunc by name
}

func (k *kcatDriver) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	common := []string{"-b", strings.Join(k.r.seeds, ","), "-X", "client.id=" + name, "-m", "60", "-q"}
	cmd := exec.CommandContext(ctx, "kcat", append(common, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

func (k *kcatDriver) send(b burst) {
	mode := fmt.Sprint("enable.idempotence=", isIdempotent(b.name))
	if isTransactional(b.name) {
		mode = "transactional.id=" + b.name
	}
	go func() {
		for first := b.first; first < b.first+min(b.count, b.partitions); first++ {
			var input strings.Builder
			report := []any{"ack", b.name}
			for n := first; n < b.first+b.count; n += b.partitions {
				fmt.Fprintln(&input, b.name, n)
				report = append(report, n)
			}
			cmd := k.command(k.r.t.Context(), b.name, "-P", "-t", b.topic, "-p", fmt.Sprint(first%b.partitions), "-X", mode)
			cmd.Stdin = strings.NewReader(input.String())
			if out, err := cmd.CombinedOutput(); err != nil {
				report = []any{"error", b.name, "exit", err, string(out)}
			}
			k.r.report(report...)
		}
		k.r.report("done", b.name)
	}()
}

func (k *kcatDriver) consume(name string, topics []string) {
	ctx, cancel := context.WithCancel(k.r.t.Context())
	k.consumers.Store(name, cancel)
	args := []string{"-G", name, "-X", "auto.offset.reset=earliest", "-E", "-u", "-Z", "-f", "%t %p %s\n"}
	cmd := k.command(ctx, name, append(args, topics...)...)
	var log strings.Builder
	out, w := io.Pipe()
	cmd.Stdout, cmd.Stderr = w, &log
	go func() {
		defer w.Close()
		if err := cmd.Run(); ctx.Err() == nil {
			k.r.report("error", name, "exit", err, log.String())
		}
	}()
	go func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			k.r.report("record", name, strings.Replace(lines.Text(), "NULL", "null", 1))
		}
	}()
}

func (k *kcatDriver) close(name string) {
	if cancel, ok := k.consumers.LoadAndDelete(name); ok {
		cancel.(context.CancelFunc)()
	}
}
