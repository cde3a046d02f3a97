//go:build !linux

package child

import "syscall"

// Attr starts a process in its own process group. If the parent is killed, the process keeps running.
func Attr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
