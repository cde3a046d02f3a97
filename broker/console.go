package broker

import (
	"context"
	"net"
	"net/http"
	"strings"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/api"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/httpd"
	"github.com/streambus/streambus/broker/internal/observe"
	"github.com/streambus/streambus/broker/internal/web"
)

// console returns the handler of the web console. Everything that it can reach acts as the client of the request.
func (b *Broker) console(handlers *api.Server) http.Handler {
	return web.New(web.Options{
		Tiered: b.backups != nil,
		Dial: func(ctx context.Context) net.Conn {
			return b.server.Pipe(api.WebListener, handlers.SessionAs(identityOf(ctx)))
		},
		Observer: func(ctx context.Context) observe.Client { return handlers.Observer(identityOf(ctx)) },
		Schemas:  b.schemasFor,
		Permissions: func(ctx context.Context) *acl.View {
			if b.authorizer == nil {
				return acl.AllowAll
			}
			id := identityOf(ctx)
			return b.authorizer.Set().View(id.Principal, id.Host)
		},
		ReadOnly: b.o.Config.Bool("console.read.only"), Passwords: b.o.Config.WebAuth().Password != "", Logger: b.o.Logger,
	})
}

// consoleURL returns the address to open in a browser. advertised replaces a wildcard address.
func consoleURL(e config.Endpoint, port int, advertised string) string {
	if e.Port = port; e.Wildcard() {
		e.Host = advertised
	}
	return strings.ToLower(e.Name) + "://" + e.Addr() + httpd.ConsolePath
}
