// Package ports reserves loopback ports for brokers that are stopped and restarted.
package ports

import (
	"fmt"
	"math/rand/v2"
	"net"
)

// The range lies below the kernel's ephemeral ports, which other programs and reconnecting clients use. So a restarted
// broker finds its port free, and its clients never reach another listener there.
const first, last = 12_000, 32_000

// Reservation holds ports on 127.0.0.1. Brokers can listen on them, but no other Reservation, in any process, gets them.
type Reservation struct {
	Numbers  []int
	releases []func()
}

// Reserve reserves n free ports. The caller must release them.
func Reserve(n int) (r Reservation, err error) {
	for taken := 0; len(r.Numbers) < n; {
		port := first + rand.IntN(last-first)
		release, err := reserve(port)
		if err == nil {
			r.Numbers, r.releases = append(r.Numbers, port), append(r.releases, release)
			continue
		}
		taken++
		if taken == 100+n {
			r.Release()
			return Reservation{}, fmt.Errorf("find a free port: %w", err)
		}
	}
	return r, nil
}

// Release frees the ports. Call it only once.
func (r Reservation) Release() {
	for _, release := range r.releases {
		release()
	}
}

// reserve takes the UDP port of the same number as a lock, because only Linux can hold the TCP port for a listener.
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
