//go:build linux

package main

import (
	"context"
	"errors"
	"net"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"
)

// serveNATS is the subcommand that runs a NATS server: peers serve-nats DIR ADDR [always].
const serveNATS = "serve-nats"

func runNATS(ctx context.Context, args []string) error {
	if len(args) < 2 {
		return errors.New("want a directory and an address")
	}
	s, err := newNATS(args[0], args[1], len(args) > 2 && args[2] == "always")
	if err != nil {
		return err
	}
	go s.Start()
	<-ctx.Done()
	s.Shutdown()
	s.WaitForShutdown()
	return nil
}

func newNATS(dir, addr string, always bool) (*server.Server, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return nil, err
	}
	return server.NewServer(&server.Options{Host: host, Port: n, JetStream: true, StoreDir: dir, NoSigs: true, SyncAlways: always})
}
