package drill

import "syscall"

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
