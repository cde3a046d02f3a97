package kclient

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Ping sends one ApiVersions request to a broker. It does not retry, so it fails if the connection has closed since the
// last request.
func Ping(ctx context.Context, b *kgo.Broker) error {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "loadscript", "1"
	_, err := b.Request(ctx, req)
	return err
}
