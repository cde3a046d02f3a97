package broker

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/base/httpd"
	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/console/observe"
	"github.com/streambus/streambus/broker/internal/console/web"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/server/authn"
)

// console returns the handler of the web console. Everything that it can reach acts as the client of the request.
func (b *Broker) console(handlers *api.Server) http.Handler {
	return web.New(web.Options{
		Tiered: b.backups != nil, Connection: b.connections(), PathPrefix: b.o.Config.ConsolePathPrefix(),
		Dial: func(ctx context.Context) net.Conn {
			return b.server.Pipe(api.WebListener, handlers.SessionAs(identityOf(ctx)))
		},
		Observer: func(ctx context.Context) observe.Client { return handlers.Observer(identityOf(ctx)) },
		Nonce:    func() string { return handlers.Console.Nonces.Issue(handlers.NodeID) },
		Schemas:  b.schemasFor,
		Permissions: func(ctx context.Context) *acl.View {
			if b.authorizer.Load() == nil {
				return acl.AllowAll
			}
			id := identityOf(ctx)
			return b.authorizer.Load().Set().View(id.Principal, id.Host, id.Groups...)
		},
		ReserveListing: b.listingReserver(),
		ReadOnly:       b.o.Config.Bool("console.read.only"), Passwords: b.o.Config.WebAuth().Password != "", Logger: b.o.Logger,
	})
}

// connections returns the function that tells how a user of the console reaches the cluster with a command: through a
// listener that accepts the same credentials, and if possible under the host name that the user's browser has used.
func (b *Broker) connections() func(*http.Request) web.Connection {
	c, endpoints := b.o.Config, b.listeners.endpoints()
	auth := c.WebAuth()
	return func(r *http.Request) (to web.Connection) {
		mechanism, host := httpd.CallerOf(r.Context()).Mechanism, (&url.URL{Host: r.Host}).Hostname()
		named := map[string]string{authn.Plain: auth.Password, authn.OAuthBearer: auth.Token, "SSL": auth.Certificate}[mechanism]
		for _, l := range c.Listeners() {
			e := endpoints[l.Name]
			if (l.Name == named || named == "" && c.AdmitsAnonymous(l)) && (to.Address == "" || e.Host == host || isLocal(e.Host) && isLocal(host)) {
				to = web.Connection{Address: e.String(), TLS: l.Protocol.TLS(), Mechanism: mechanism,
					OwnCA: len(c.Alternatives(l.Name, config.TrustKeys...)) > 0}
				if mechanism == authn.Plain {
					to.Mechanism = c.PasswordMechanism(l)
				}
				if e.Host == host {
					break
				}
			}
		}
		return to
	}
}

func isLocal(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

// consoleURL returns the address to open in a browser. For a wildcard address it prefers an advertised loopback host:
// the other names in a compose file resolve only in its containers.
func consoleURL(c *config.Config, port int) string {
	e, _, _ := c.Web()
	e.Port = port
	if e.Wildcard() {
		i := slices.IndexFunc(c.Listeners(), func(l config.Listener) bool { return isLocal(l.Advertised.Host) })
		e.Host = c.Listeners()[max(i, 0)].AdvertisedHost()
	}
	return strings.ToLower(e.Name) + "://" + e.Addr() + c.ConsolePathPrefix() + httpd.ConsolePath
}

// listingReserver shares an eighth of the memory limit among the console's listings. In a large cluster they take turns.
func (b *Broker) listingReserver() func(context.Context) (release func(), err error) {
	budget := memory.NewBudget(b.memory.Limit / 8)
	return func(ctx context.Context) (func(), error) {
		// A listing holds its items as responses, decoded, and as rows. Every broker coordinates about as many groups.
		image, groups := b.topics.Store().Image(), 8*b.state.UsedBy(memory.Groups)+2*b.state.UsedBy(memory.Members)
		bytes := 4*image.Bytes() + groups*int64(max(len(image.Registered), 1))
		if err := budget.Acquire(ctx, bytes); err != nil {
			return nil, err
		}
		return func() { budget.Release(bytes) }, nil
	}
}
