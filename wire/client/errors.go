package client

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Unsupported reports whether a cluster does not serve a request at all. franz-go exports no error for that.
func Unsupported(err error) bool {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return code == kerr.UnsupportedVersion
	}
	text := fmt.Sprint(err)
	return strings.Contains(text, "request key is unknown") || strings.Contains(text, "broker is too old") ||
		strings.Contains(text, "is not supported")
}

// ConnectionFailed reports whether a request got no response, so that the address may be at fault.
func ConnectionFailed(err error) bool {
	text := fmt.Sprint(err) // franz-go exports no error for a dead connection, nor crypto/tls for most handshakes.
	return errors.As(err, new(net.Error)) || errors.Is(err, io.EOF) ||
		strings.Contains(text, "connection has died") || strings.Contains(text, "tls: ") ||
		strings.Contains(text, "the beginning of an HTTP response")
}
