package drill

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// LogFile is the file in the results directory that receives the output of the commands.
const LogFile = "hooks.log"

// The shell programs that run a user's command, which is their first argument.
const (
	// runNow holds descriptor 3, if any, until the command has exited, and keeps it from the command's children.
	runNow = `/bin/sh -c "$1" 3>&-; exit $?`
	// runIfOrphaned exits if a line arrives on its standard input. If the input ends instead, it runs the command, and
	// again after $2 seconds.
	runIfOrphaned = `read -r _ && exit; echo "== loadscript has exited, so the start hook for broker $BROKER_ID runs"; ` +
		`/bin/sh -c "$1" </dev/null; sleep "$2"; exec /bin/sh -c "$1" </dev/null`
)

// command is a user's command that has been started.
type command struct {
	name   string // for messages: "the stop hook"
	cmd    *exec.Cmd
	log    *os.File
	offset int64         // of its output in the log
	exited chan struct{} // closed once err is set
	err    error
}

// newCommand prepares a command in a session of its own (H5). It writes to a file, because a daemon that it starts would
// keep a pipe open, and then die of SIGPIPE when loadscript exits.
func newCommand(name, program, text string, log *os.File, env []string) *command {
	cmd := exec.Command("/bin/sh", "-c", program, "loadscript", text)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return &command{name: name, cmd: cmd, log: log, exited: make(chan struct{})}
}

// environment returns the variables that identify a broker to a hook (H1).
func (b broker) environment() []string {
	return []string{
		"BROKER_ID=" + strconv.Itoa(int(b.id)), "BROKER_HOST=" + b.host, "BROKER_PORT=" + strconv.Itoa(int(b.port)),
		"BROKER_RACK=" + b.rack,
	}
}

// announce marks the beginning of the command's output in the log.
func (c *command) announce() {
	fmt.Fprintf(c.log, "== %s %s\n", time.Now().Format(time.RFC3339), c.name)
	if st, err := c.log.Stat(); err == nil {
		c.offset = st.Size()
	}
}

func (c *command) start() error {
	if err := c.cmd.Start(); err != nil {
		return fmt.Errorf("%s could not be run: %w", c.name, err)
	}
	go func() {
		c.err = c.cmd.Wait()
		close(c.exited)
	}()
	return nil
}

// wait returns the command's error, or a timeout. It leaves the command running.
func (c *command) wait(limit time.Duration) error {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-c.exited:
		return c.result()
	case <-timer.C:
		return fmt.Errorf("%s did not exit within %s (--hook-timeout)", c.name, limit)
	}
}

// result returns the error of a command that has exited. It goes into the results, so it quotes no output (H6).
func (c *command) result() error {
	if c.err == nil {
		return nil
	}
	return fmt.Errorf("%s failed: %w; see %s", c.name, c.err, LogFile)
}

// lastLine returns the last line of the command's output, or "".
func (c *command) lastLine() string {
	const tail = 300
	st, err := c.log.Stat()
	if err != nil {
		return ""
	}
	text, _ := io.ReadAll(io.NewSectionReader(c.log, max(c.offset, st.Size()-tail), tail)) // the line is optional
	line := strings.TrimSpace(string(text))
	return line[strings.LastIndexByte(line, '\n')+1:]
}

func (c *command) hasExited() bool {
	select {
	case <-c.exited:
		return true
	default:
		return false
	}
}

// signal sends a signal to the command and its children, unless it has exited.
func (c *command) signal(s syscall.Signal) {
	if !c.hasExited() {
		_ = syscall.Kill(-c.cmd.Process.Pid, s) // it may have exited just now
	}
}

// guard is a process that waits on a pipe, and runs the start hook once every holder of the pipe has exited (H4). The
// hooks hold the pipe too, so it never overlaps them. A nil guard does nothing.
type guard struct{ pipe *os.File }

// startGuard starts a guard that runs text, and again after delay.
func startGuard(text string, delay time.Duration, log *os.File, env []string) (*guard, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	c := newCommand("the guard of the start hook", runIfOrphaned, text, log, env)
	c.cmd.Args = append(c.cmd.Args, strconv.Itoa(int(delay.Seconds())))
	c.cmd.Stdin = r
	if err := c.start(); err != nil {
		_ = w.Close()
		return nil, err
	}
	return &guard{w}, nil
}

// waitFor makes the guard wait for a command that has not been started yet.
func (g *guard) waitFor(c *command) {
	if g != nil {
		c.cmd.ExtraFiles = []*os.File{g.pipe}
	}
}

// dismiss ends the guard.
func (g *guard) dismiss() {
	if g != nil {
		_, _ = g.pipe.WriteString("\n") // fails only if the guard is gone
		_ = g.pipe.Close()
	}
}
