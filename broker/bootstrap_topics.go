package broker

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/server/api"
)

// bootstrapTopicsInterval is the time between two attempts to create a topic, for example while brokers are still joining.
const bootstrapTopicsInterval = time.Second

// createBootstrapTopics creates the missing topics of bootstrap.topics. A member of a cluster keeps trying
// those that fail in the background.
func (b *Broker) createBootstrapTopics(ctx context.Context, handlers *api.Server) {
	pending, reported, retry := b.o.Config.BootstrapTopics(), map[string]bool{}, b.membership != nil
	attempt := func(ctx context.Context) {
		pending = slices.DeleteFunc(pending, func(t config.BootstrapTopic) bool {
			err := b.createBootstrapTopic(ctx, handlers, t)
			if err != nil && ctx.Err() == nil && !reported[t.Name] {
				reported[t.Name] = true
				b.o.Logger.Warn("cannot create a topic of bootstrap.topics", "topic", t.Name, "retrying", retry, "err", err)
			}
			return err == nil
		})
	}
	attempt(ctx)
	if retry && len(pending) > 0 {
		b.tasks.EveryWithContext(bootstrapTopicsInterval, attempt)
	}
}

func (b *Broker) createBootstrapTopic(ctx context.Context, handlers *api.Server, t config.BootstrapTopic) error {
	if b.topics.Topic(t.Name) != nil {
		return nil
	}
	self := &api.Identity{Principal: "Broker:bootstrap", Super: true, Listener: api.WebListener}
	client, err := admin.Connect(admin.Options{Via: "this broker", ClientID: "streambus-bootstrap",
		Dial: func(context.Context) (net.Conn, error) {
			return b.server.Pipe(api.WebListener, handlers.SessionAs(self)), nil
		}})
	if err != nil {
		return err
	}
	defer client.Close()
	topic := admin.NewTopic{Partitions: int32(t.Partitions), Replication: int16(t.Replication), IfNotExists: true}
	if t.CleanupPolicy != "" {
		topic.Settings = map[string]string{"cleanup.policy": t.CleanupPolicy}
	}
	_, err = client.CreateTopics(ctx, topic, t.Name)
	return err
}
