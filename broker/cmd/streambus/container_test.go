package main

import "testing"

// TestContainerLoopbackWarning checks that only PID 1 warns, and only if all listeners are on loopback.
func TestContainerLoopbackWarning(t *testing.T) {
	for _, c := range []struct {
		pid       int
		listeners string
		warns     bool
	}{
		{1, "", true},
		{1, "PLAINTEXT://127.0.0.1:9092", true},
		{1, "PLAINTEXT://:9092", false},
		{1, "HOST://127.0.0.1:9092,CONTAINERS://:19092", false},
		{2, "", false},
	} {
		s := settings{set: []string{"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT,CONTAINERS:PLAINTEXT"}}
		if c.listeners != "" {
			s.set = append(s.set, "listeners="+c.listeners)
		}
		cfg, err := s.load()
		if err != nil {
			t.Fatal(err)
		}
		if warning := containerLoopbackWarning(c.pid, cfg); (warning != "") != c.warns {
			t.Errorf("PID %d with listeners %q: warning %q", c.pid, c.listeners, warning)
		}
	}
}
