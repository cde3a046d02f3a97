package main

import "github.com/streambus/streambus/broker/internal/config"

// containerLoopbackWarning returns a warning if the broker runs in a container and listens only on loopback, where
// published ports cannot reach it. A broker has PID 1 only in a container.
func containerLoopbackWarning(pid int, cfg *config.Config) string {
	if pid != 1 {
		return ""
	}
	for _, l := range cfg.Listeners() {
		if !l.Bind.Loopback() {
			return ""
		}
	}
	return "the broker listens only on loopback, so it is unreachable from outside its container, even through published ports. " +
		"To accept outside clients: --insecure --set listeners=PLAINTEXT://:9092 --set advertised.listeners=PLAINTEXT://127.0.0.1:9092"
}
