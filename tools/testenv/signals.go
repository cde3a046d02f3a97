package testenv

import (
	"os"
	"os/signal"
	"syscall"
)

// RestoreSignals lets the programs that a test starts receive SIGHUP and SIGINT. nohup(1) and a script's background
// jobs ignore these, and children inherit an ignored signal, but not a handler. The test binary still survives them.
func RestoreSignals() {
	for _, sig := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(sig) {
			signal.Notify(make(chan os.Signal, 1), sig)
		}
	}
}
