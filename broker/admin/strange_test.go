package admin

import (
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// strange is a server that answers whatever is sent with the same bytes. first counts connections by the first byte that came.
func strange(t *testing.T, answer []byte) (addr string, first *[256]atomic.Int32) {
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

// TestHugeAnswers: what a server announces is not believed (CVE-2026-10142 of kafka-python): it costs an error, not two gigabytes.
func TestHugeAnswers(t *testing.T) {
	t.Parallel()
	addr, _ := strange(t, []byte{0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0})
	c, err := Connect(Options{Brokers: []string{addr}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Brokers(t.Context()); err == nil || !strings.Contains(err.Error(), "2147483647") {
		t.Errorf("%v", err)
	}
}

// TestNeverInTheClear: who wants TLS and meets a server without is told so; nothing is tried without it (CVE-2023-30450 of Redpanda).
func TestNeverInTheClear(t *testing.T) {
	t.Parallel()
	addr, first := strange(t, []byte("no TLS here\n"))
	c, err := Connect(Options{Brokers: []string{addr}, Timeout: time.Minute, TLS: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Brokers(t.Context()); err == nil {
		t.Error("it works")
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
