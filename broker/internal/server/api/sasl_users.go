package api

import (
	"context"
	"sync"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// userConns tracks the connections of users with stored credentials, so that deleting a user closes them.
type userConns struct {
	store *meta.Store

	mu     sync.Mutex
	byUser map[string]map[*session]struct{}
}

// add registers a user's connection until ctx, the connection's context, ends. It returns false if the user no longer
// exists.
func (p *userConns) add(ctx context.Context, c *session, user string) bool {
	p.mu.Lock()
	if p.byUser[user] == nil {
		p.byUser[user] = map[*session]struct{}{}
	}
	_, known := p.byUser[user][c]
	p.byUser[user][c] = struct{}{}
	p.mu.Unlock()
	if !known {
		context.AfterFunc(ctx, func() { p.remove(c, user) })
	}
	return p.store.Image().HasUser(user) // checked last, so that follow catches any later deletion
}

func (p *userConns) remove(c *session, user string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if delete(p.byUser[user], c); len(p.byUser[user]) == 0 {
		delete(p.byUser, user)
	}
}

// follow closes the connections of users that are not in the image.
func (p *userConns) follow(i *meta.Image) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for user, sessions := range p.byUser {
		if i.HasUser(user) {
			continue
		}
		for c := range sessions {
			c.sasl.disconnect()
		}
	}
}
