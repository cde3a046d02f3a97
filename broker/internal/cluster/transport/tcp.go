package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"github.com/streambus/streambus/broker/internal/base/sockets"
)

// userTimeout is how long sent data may stay unacknowledged. By default the kernel retransmits for 15 minutes with
// exponential backoff, so brokers would stay apart long after a network partition has healed.
const userTimeout = 5 * time.Second

// connector opens a TCP connection. Errors: ErrRefused, and those of the network.
type connector func(ctx context.Context, address string) (net.Conn, error)

func connectWith(buffers sockets.Buffers) connector {
	return func(ctx context.Context, address string) (net.Conn, error) {
		c, err := buffers.Dial(ctx, address)
		if errors.Is(err, syscall.ECONNREFUSED) {
			return nil, fmt.Errorf("%w: %w", ErrRefused, err)
		}
		if err != nil {
			return nil, fmt.Errorf("connect to a broker: %w", err)
		}
		setUserTimeout(c.(*net.TCPConn), userTimeout)
		return c, nil
	}
}

// synInterval is the time between the attempts of eagerly.
const synInterval = 100 * time.Millisecond

// eagerly starts another attempt to connect every synInterval, until one of them ends. The kernel resends a lost SYN
// only after a second, which would prolong a short outage by that much.
func eagerly(connect connector) connector {
	return func(ctx context.Context, address string) (net.Conn, error) {
		type result struct {
			conn net.Conn
			err  error
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		results := make(chan result)
		ticker := time.NewTicker(synInterval)
		defer ticker.Stop()
		for attempts := 1; ; attempts++ {
			go func() {
				c, err := connect(ctx, address)
				results <- result{c, err}
			}()
			select {
			case <-ticker.C:
			case first := <-results:
				cancel()
				for range attempts - 1 {
					if late := <-results; late.err == nil {
						_ = late.conn.Close()
					}
				}
				return first.conn, first.err
			}
		}
	}
}

// setUserTimeout limits how long the kernel retransmits. It fails only on a closed connection, which the next write
// reports.
func setUserTimeout(c *net.TCPConn, d time.Duration) {
	if c == nil {
		return
	}
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = limitRetransmission(int(fd), d) })
	}
}
