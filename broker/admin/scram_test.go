package admin

import (
	"encoding/binary"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestScramIterationLimit checks that a server cannot tie up the client with a huge SCRAM iteration count.
func TestScramIterationLimit(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go func() { // ends with the listener
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go serveScram(c) // ends with the client
		}
	}()
	password := filepath.Join(t.TempDir(), "pw")
	if err := os.WriteFile(password, []byte("wonder"), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := Connect(Options{Brokers: []string{ln.Addr().String()}, User: "alice", PasswordFile: password, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Brokers(t.Context()); err == nil || !strings.Contains(err.Error(), "2000000000 SCRAM iterations") {
		t.Errorf("%v", err)
	}
}

// serveScram is a broker that demands two billion SCRAM iterations.
func serveScram(c net.Conn) {
	defer c.Close()
	for {
		var head [4]byte
		if _, err := io.ReadFull(c, head[:]); err != nil {
			return
		}
		b := make([]byte, binary.BigEndian.Uint32(head[:]))
		if _, err := io.ReadFull(c, b); err != nil {
			return
		}
		var resp kmsg.Response
		switch key := int16(binary.BigEndian.Uint16(b)); key {
		case 18:
			r := kmsg.NewPtrApiVersionsResponse()
			r.ApiKeys = []kmsg.ApiVersionsResponseApiKey{{ApiKey: 18, MaxVersion: 0}, {ApiKey: 17, MaxVersion: 1},
				{ApiKey: 36, MaxVersion: 1}, {ApiKey: 3, MaxVersion: 1}}
			r.ErrorCode = map[bool]int16{true: 35}[b[3] > 0] // UNSUPPORTED_VERSION above version 0
			resp = r
		case 17:
			r := kmsg.NewPtrSASLHandshakeResponse()
			r.SupportedMechanisms, r.Version = []string{"SCRAM-SHA-512"}, 1
			resp = r
		default:
			_, nonce, _ := strings.Cut(string(b), ",r=")
			r := kmsg.NewPtrSASLAuthenticateResponse()
			r.SASLAuthBytes, r.Version = []byte("r="+nonce+"x,s=c2FsdA==,i=2000000000"), 1
			resp = r
		}
		out := resp.AppendTo(append([]byte{0, 0, 0, 0}, b[4:8]...))
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		if _, err := c.Write(out); err != nil {
			return
		}
	}
}
