// Package freeport reserves ports for brokers that tests stop and restart.
package freeport

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
)

// The range lies below the kernel's ephemeral ports, which concurrent tests and reconnecting clients use. So a
// restarted broker finds its port free, and its clients never reach another listener there.
const first, last = 12_000, 32_000

// Find reserves n free ports on 127.0.0.1 until the test ends. Other calls of Find, in any process, get different
// ports, while the test's brokers can listen on these.
func Find(t testing.TB, n int) (ports []int) {
	t.Helper()
	for tries := 0; len(ports) < n; tries++ {
		port := first + rand.IntN(last-first)
		release, err := reserve(port)
		if err == nil {
			t.Cleanup(release)
			ports = append(ports, port)
		} else if tries > 100+n {
			t.Fatalf("no port is free: %v", err)
		}
	}
	return ports
}

// reserve takes the UDP port of the same number as a lock. loadscript's clusters choose from the same range and honour
// that lock, whereas their listeners could share a TCP port that is only bound.
func reserve(port int) (release func(), err error) {
	lock, err := net.ListenPacket("udp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return nil, err
	}
	releaseTCP, err := reserveTCP(port)
	if err != nil {
		_ = lock.Close()
		return nil, err
	}
	return func() {
		releaseTCP()
		_ = lock.Close()
	}, nil
}
