//go:build e2e

package docs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
)

// The script prints these markers between the blocks' own output.
const (
	blockMarker = "== block at line "
	exitMarker  = "== exit code "
)

// script joins the blocks into one shell script.
func script(name, repo string, all []block, slow bool) string {
	var s strings.Builder
	s.WriteString("set -eu -o pipefail\nbackground= others= guide_dir=$PWD\n" +
		"bin/preflight() { command bin/preflight \"$@\" || test $? = 1; }\n" + // the host need not pass its checks
		// `go tool` ignores the compiler flags in GOFLAGS, and so would compile the standard library again for pprof.
		"go() { if [ \"$1 ${2-}\" = 'tool pprof' ]; then set -- run cmd/pprof \"${@:3}\"; fi; command go \"$@\"; }\n" +
		"runs() { jobs -pr | grep -qx $1; }\n" + // the PID of an exited process may have been reused
		"trap 'for p in $background; do if runs $p; then kill -TERM $p; wait $p || true; fi; done\n" +
		"for p in $others; do if runs $p; then kill -KILL $p; wait $p || true; fi; done' EXIT\n")
	for _, b := range all {
		if b.skip != "" || b.slow && !slow {
			continue
		}
		fmt.Fprintf(&s, "echo '%s%d of %s'\n", blockMarker, b.line, name)
		if b.save != "" {
			fmt.Fprintf(&s, "printf %%s %s >%s\n", quote(b.text), quote(b.save))
			continue
		}
		if b.needs != "" {
			s.WriteString(programs[b.needs].setup + "\n")
		}
		if b.stop {
			s.WriteString("p=${background%% *} background=${background#* }\nruns $p\nkill -TERM $p\nwait $p\n")
		}
		if b.until != "" {
			// The loop ends when the text appears or the program exits. The guide's timeout bounds it.
			list := "background"
			if b.needs != "" { // another project's server, which may take long to shut down
				list = "others"
			}
			fmt.Fprintf(&s, "exec %s >block-%d.log 2>&1 &\np=$!\n%s=\"$p $%[3]s\"\n",
				strings.TrimPrefix(strings.TrimSpace(b.text), "exec "), b.line, list)
			fmt.Fprintf(&s, "until grep -qF -- %s block-%d.log; do runs $p || { cat block-%d.log; exit 1; }; sleep 0.1; done\n",
				quote(b.until), b.line, b.line)
			continue
		}
		text := b.text
		if b.prints != "" {
			text = fmt.Sprintf("code=0\n{\n%s} >\"$guide_dir\"/block-%d.log 2>&1 || code=$?\ncat \"$guide_dir\"/block-%[2]d.log\n"+
				"grep -qF -- %s \"$guide_dir\"/block-%[2]d.log\n[ $code = 0 ] || exit $code\n", text, b.line, quote(b.prints))
		}
		if b.repo {
			text = "cd " + quote(repo) + "\n" + text
		}
		if b.repo || b.exit != "" || len(b.env) > 0 { // in a subshell
			for _, e := range b.env {
				name, value, _ := strings.Cut(e, "=")
				if name == "GOFLAGS" {
					value = os.Getenv(name) + " " + value
				}
				text = "export " + name + "=" + quote(value) + "\n" + text
			}
			codes := cmp.Or(b.exit, "0")
			// set +e, because errexit is disabled inside a command on the left of ||.
			text = fmt.Sprintf("set +e\n( set -e\n%s)\ncode=$?\nset -e\necho \"%s$code\"\n"+
				"case ,%s, in *,$code,*) ;; *) echo 'want %s'; exit 1 ;; esac\n", text, exitMarker, codes, codes)
		}
		s.WriteString(text)
	}
	return s.String()
}

// checkSamples compares the samples with out, the output of a script that ran in dir. It logs each block's output.
func checkSamples(dir string, all []block, out []byte, logf func(string, ...any)) error {
	var errs []error
	for _, b := range all {
		_, output, ran := strings.Cut(string(out), fmt.Sprintf("%s%d of ", blockMarker, b.line))
		if !ran || b.save != "" {
			continue
		}
		_, output, _ = strings.Cut(output, "\n")
		output, _, _ = strings.Cut(output, blockMarker)
		output, code, _ := strings.Cut(output, exitMarker)
		if b.until != "" {
			log, err := os.ReadFile(filepath.Join(dir, fmt.Sprintf("block-%d.log", b.line)))
			if err != nil {
				return err
			}
			output = string(log)
		}
		logf("line %d:\n%s-- output --\n%s", b.line, b.text, output)
		if first, _, several := strings.Cut(b.exit, ","); several && !strings.HasPrefix(code, first+"\n") {
			logf("line %d: no sample is compared after exit code %s", b.line, code)
			continue
		}
		if err := matchSample(b.sample, output); err != nil {
			errs = append(errs, fmt.Errorf("line %d: %w\nThe block printed:\n%s", b.line, err, output))
		}
	}
	return errors.Join(errs...)
}

func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

// TestScript: the script stops at the first failing command, and checks exit codes and samples.
func TestScript(t *testing.T) {
	for _, c := range []struct {
		markdown string
		good     bool
	}{
		{"```sh\nx=1\n```\n```sh\ntest $x = 1\n```", true},
		{"```sh\nfalse\ntrue\n```", false},
		{"<!-- test: save a.txt -->\n```text\nit's $HOME\n```\n<!-- test: prints $HOME -->\n```sh\ncat a.txt\n```", true},
		{"<!-- test: prints up -->\n```sh\necho down\n```", false},
		{"<!-- test: prints up -->\n```sh\necho up\nfalse\n```", false},
		{"```sh\nprintf up\n```\n\n```text\nup\n```\n```sh\ntrue\n```", true},
		{"```sh\necho up\n```\n```sh\necho down\n```\n\n```text\nup\n```\n```sh\necho up\n```", false},
		{"```sh\necho down\n```\nNot a sample:\n```text\nup\n```", true},
		{"<!-- test: prints up -->\n```sh\necho up\n```\n```text\nup\n```", true},
		{"<!-- test: exit 0,3 -->\n```sh\necho down\n```\n```text\nup\n```", false},
		{"<!-- test: exit 0,3 -->\n```sh\necho down; exit 3\n```\n```text\nup\n```", true},
		{"<!-- test: background until up -->\n```sh\nsh -c 'echo up; exec sleep 100'\n```\n```text\nup\n```", true},
		{"<!-- test: background until up -->\n```sh\nsh -c 'echo up; exec sleep 100'\n```\n```text\ndown\n```", false},
		{"```sh\nfalse | true\n```", false},
		{"<!-- test: exit 3 -->\n```sh\n(exit 3)\n```", true},
		{"<!-- test: exit 3 -->\n```sh\ntrue\n```", false},
		{"<!-- test: exit 0,3 -->\n```sh\n(exit 3)\ntrue\n```", true},
		{"<!-- test: exit 0,3 -->\n```sh\n(exit 4)\ntrue\n```", false},
		{"<!-- test: exit 3,x -->\n```sh\ntrue\n```", false},
		{"<!-- test: env X=^a$/$HOME -->\n```sh\ntest \"$X\" = '^a$/$HOME'\n```", true},
		{"<!-- test: env X=5 -->\n```sh\ntest $X = 5\n```", true},
		{"<!-- test: background until up -->\n```sh\nsh -c 'echo up; sleep 100'\n```\n```sh\ncat block-2.log\n```", true},
		{"<!-- test: background until up -->\n```sh\nsh -c 'echo down'\n```", false},
		{"<!-- test: background until up -->\n```sh\nsh -c 'trap \"echo bye; exit 0\" TERM; echo up; while true; do sleep 0.1; done'\n```\n<!-- test: stop -->\n```sh\ngrep bye block-2.log\n```", true},
	} {
		all, err := parse(c.markdown)
		if err != nil && !c.good {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		out, err := run(t, dir, script("x.md", "/", all, true), false, 2*time.Minute)
		if err == nil {
			err = checkSamples(dir, all, out, t.Logf)
		}
		if (err == nil) != c.good {
			t.Errorf("%s\n%v: %s", c.markdown, err, out)
		}
	}
}

// run runs a script to completion, in its own network namespace if isolated is set.
func run(t *testing.T, dir, script string, isolated bool, limit time.Duration) ([]byte, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if isolated {
		script = "ip link set lo up || exit\n" + script
	}
	cmd := exec.CommandContext(ctx, "bash", "-c", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "TMPDIR="+testenv.MemDir(t)) // for the brokers that loadscript starts
	cmd.Env = append(cmd.Env, "NEED_SPACE=0")                   // The tests run only a few short cases of each suite.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if isolated {
		cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWNET
		if id := os.Getuid(); id != 0 {
			cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
			cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: id, Size: 1}}
			cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
		}
	}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) } // the whole group, which is ours
	cmd.WaitDelay = 10 * time.Second
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	if ctx.Err() != nil {
		err = fmt.Errorf("timed out after %v: %w", limit, err)
	}
	return out.Bytes(), err
}

// ports are the ports that the guides listen on.
var ports = []string{"9092", "9093", "9192", "9644", "9645", "9647"}

// canIsolate reports whether each guide can have its own network namespace. If not, the test is skipped unless the
// ports are free.
func canIsolate(t *testing.T) (isolated bool) {
	t.Helper()
	if _, err := run(t, t.TempDir(), "true", true, time.Minute); err == nil {
		return true
	}
	for _, p := range ports {
		l, err := net.Listen("tcp", "127.0.0.1:"+p)
		if err != nil {
			t.Skipf("cannot create a network namespace, and port %s is in use: the guides are not run", p)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return false
}

// scratch returns a directory that looks like the repository to a user of the built programs. It is on tmpfs, so that
// the brokers run with the session timeout that ships, however busy the disk is. Only preflight needs a disk, to measure it.
func scratch(t *testing.T, repo string, blocks []block) string {
	t.Helper()
	dir := testenv.MemDir(t)
	if slices.ContainsFunc(blocks, func(b block) bool { return strings.Contains(b.text, "bin/preflight") }) {
		dir = t.TempDir()
	}
	links := map[string]string{"bin": testenv.Bin(t)}
	for _, name := range []string{"scripts", "deploy", "docs"} {
		links[name] = filepath.Join(repo, name)
	}
	for name, target := range links {
		if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// TestGuides runs all guides, or the one that GUIDE names. GUIDES=all includes the slow blocks.
func TestGuides(t *testing.T) {
	testenv.Costly(t)
	repo := testenv.Root()
	isolated, slow := canIsolate(t), os.Getenv("GUIDES") == "all"
	limit := 10 * time.Minute
	if slow {
		limit = 40 * time.Minute
	}
	ran := 0
	for _, g := range pages(t) {
		text, err := os.ReadFile(g)
		if err != nil {
			t.Fatal(err)
		}
		all, err := parse(string(text))
		if err != nil {
			t.Fatalf("%s: %v", g, err)
		}
		if only := os.Getenv("GUIDE"); len(all) == 0 || only != "" && only != filepath.Base(g) {
			continue
		}
		ran++
		for i, b := range all {
			if p := programs[b.needs]; p.path != "" {
				if _, err := os.Stat(filepath.Join(testenv.Bin(t), "..", p.path)); err != nil {
					all[i].skip = p.path + " is missing (.ci/install installs it)"
					t.Run(fmt.Sprintf("%s:%d", filepath.Base(g), b.line), func(t *testing.T) { t.Skip(all[i].skip) })
				}
			}
		}
		t.Run(filepath.Base(g), func(t *testing.T) {
			if i := slices.IndexFunc(all, func(b block) bool { return b.needs != "" && b.until != "" && b.skip != "" }); i >= 0 {
				t.Skip(all[i].skip) // the other blocks need that server
			}
			if isolated && !slow {
				t.Parallel() // each has its own ports
			}
			dir := scratch(t, repo, all)
			out, err := run(t, dir, script(g, repo, all, slow), isolated, limit)
			if err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			logf := t.Logf
			if os.Getenv("GUIDE") == "" {
				logf = func(string, ...any) {}
			}
			if err := checkSamples(dir, all, out, logf); err != nil {
				t.Error(err)
			}
		})
	}
	if ran == 0 {
		t.Error("no guide was run")
	}
}
