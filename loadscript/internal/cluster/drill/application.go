package drill

import (
	"context"
	"os"
	"syscall"
)

// RestartApplication runs the Application hook, with the name of the application's consumer group in $GROUP. It stops no
// broker, so it needs no safety check.
func (o *Operator) RestartApplication(text, group string) error {
	c := newCommand("the application hook", runNow, text, o.Log, []string{"GROUP=" + group})
	o.Note("running %s; its output is in %s", c.name, o.Log.Name())
	c.announce()
	if err := c.start(); err != nil {
		return err
	}
	defer c.signal(syscall.SIGTERM) // This reaches only a hook that has timed out.
	return o.explain(c, c.wait(o.Timeout))
}

// Verify runs the Verify hook with a file as its standard input, and with further environment variables. It ends the hook
// when ctx does, because nothing then depends on it.
func (o *Operator) Verify(ctx context.Context, text, inputs string, env []string) error {
	stdin, err := os.Open(inputs)
	if err != nil {
		return err
	}
	defer stdin.Close()
	c := newCommand("the verify hook", runNow, text, o.Log, env)
	c.cmd.Stdin = stdin
	c.announce()
	if err := c.start(); err != nil {
		return err
	}
	terminate := func() { c.signal(syscall.SIGTERM) }
	defer terminate()
	defer context.AfterFunc(ctx, terminate)()
	return o.explain(c, c.wait(o.Timeout))
}
