package admin

import (
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// cannedServer answers every connection with the same bytes. first counts the connections by their first byte.
func cannedServer(t *testing.T, answer []byte) (addr string, first *[256]atomic.Int32) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	first = new([256]atomic.Int32)
	go func() { // ends with the listener
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go func() { // ends with the client
				defer c.Close()
				var b [1]byte
				if _, err := io.ReadFull(c, b[:]); err != nil {
					return
				}
				first[b[0]].Add(1)
				if _, err := c.Write(answer); err == nil {
					_, _ = io.Copy(io.Discard, c)
				}
			}()
		}
	}()
	return ln.Addr().String(), first
}

// TestHugeResponse checks that an announced size of 2 GiB causes an error, not an allocation (as in kafka-python's
// CVE-2026-10142).
func TestHugeResponse(t *testing.T) {
	t.Parallel()
	addr, _ := cannedServer(t, []byte{0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0})
	c, err := Connect(Options{Brokers: []string{addr}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Brokers(t.Context()); err == nil || !strings.Contains(err.Error(), "2147483647") {
		t.Errorf("%v", err)
	}
}

// TestNoPlaintextFallback checks that a TLS client never falls back to plaintext (as in Redpanda's CVE-2023-30450).
func TestNoPlaintextFallback(t *testing.T) {
	t.Parallel()
	addr, first := cannedServer(t, []byte("no TLS here\n"))
	c, err := Connect(Options{Brokers: []string{addr}, Timeout: time.Minute, TLS: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Brokers(t.Context()); err == nil {
		t.Error("connected to a server without TLS")
	} else {
		t.Log(err)
	}
	const hello = 22 // the record type of a TLS handshake
	for b := range first {
		if n := first[b].Load(); (n > 0) != (b == hello) {
			t.Errorf("%d connections began with byte %d", n, b)
		}
	}
}
