package child

import "syscall"

// Attr starts a process in its own process group, and has it killed when the parent thread exits.
func Attr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
