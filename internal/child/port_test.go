package child

import (
	"net"
	"testing"
)

// The kernel picks among a few thousand ports, so without a reservation some of these would repeat.
func TestFreeAddrReservesThePort(t *testing.T) {
	seen := map[string]bool{}
	for range 400 {
		addr, err := FreeAddr("127.0.0.1")
		if err != nil || seen[addr] {
			t.Fatalf("%s: error %v, returned before: %t", addr, err, seen[addr])
		}
		seen[addr] = true
		l, err := net.Listen("tcp", addr)
		if err == nil {
			err = l.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
