package ports

import "syscall"

// reserveTCP binds a socket to the port without listening, which fails if the port is already bound. It sets SO_REUSEADDR
// only afterwards, so that listeners, which also set it, can share the port but another reservation cannot.
func reserveTCP(port int) (release func(), err error) {
	s, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	if err = syscall.Bind(s, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}); err == nil {
		err = syscall.SetsockoptInt(s, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	}
	if err != nil {
		_ = syscall.Close(s)
		return nil, err
	}
	return func() { _ = syscall.Close(s) }, nil
}
