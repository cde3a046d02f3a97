package client

import (
	"errors"
	"fmt"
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
