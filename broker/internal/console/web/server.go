package web

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/base/fair"
	"github.com/streambus/streambus/broker/internal/base/httpd"
	"github.com/streambus/streambus/broker/internal/base/loglimit"
	"github.com/streambus/streambus/broker/internal/console/observe"
	"github.com/streambus/streambus/broker/internal/registry"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

// Options connect the console to its broker. Each function gets the context of an HTTP request, and acts as that
// request's client (httpd.CallerOf).
type Options struct {
	Dial     func(context.Context) net.Conn // opens an in-process Kafka connection
	Observer func(context.Context) observe.Client
	Nonce    func() string // see observe.Nonces
	Schemas  func(*http.Request) *registry.Session
	// Permissions only decides which controls are disabled. The Kafka API does the enforcing.
	Permissions func(context.Context) *acl.View
	Connection  func(*http.Request) Connection
	PathPrefix  string // that a proxy puts before all paths; the listener has removed it from requests
	ReadOnly    bool   // serve no forms
	Passwords   bool   // an anonymous user can log in
	Tiered      bool   // the broker has a bucket
	Logger      *slog.Logger

	// ReserveListing waits for the memory to load a list that grows with the cluster. It may be nil.
	ReserveListing func(context.Context) (release func(), err error)
}

const (
	prefix = "/console"

	maxRequests    = 16
	maxBodyBytes   = 2 << 20
	callTimeout    = 10 * time.Second // of one call of the admin client
	requestTimeout = 20 * time.Second

	contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
		"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
)

// console serves all paths below prefix.
type console struct {
	Options
	slots     *fair.Slots       // one per request in progress
	downloads *fair.Slots       // one per file that is being built or sent
	running   *fair.Slots       // one per submission in progress
	warned    loglimit.Interval // about slots

	submissions submissions
}

// New returns the handler of the console.
func New(o Options) http.Handler {
	c := &console{Options: o, slots: fair.NewSlots(maxRequests), downloads: fair.NewSlots(maxDownloads), running: fair.NewSlots(maxRunning)}
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+prefix+"/assets/{name}", serveAsset)
	for _, rt := range allRoutes(o.ReadOnly) {
		method, path, _ := strings.Cut(rt.pattern, " ")
		mux.Handle(method+" "+prefix+path, c.handler(c.budgeted(rt)))
	}
	mux.Handle(prefix+"/", c.handler(route{handle: func(r *request) (any, error) {
		if o.ReadOnly && strings.HasPrefix(r.URL.Path, prefix+"/forms/") {
			return nil, statusError{http.StatusForbidden, "This console is read-only (`console.read.only`)."}
		}
		return nil, statusError{http.StatusNotFound, "The console has no such page."}
	}}))
	return mux
}

func (c *console) handler(rt route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, hr *http.Request) {
		w.Header().Set("Content-Security-Policy", contentPolicy)
		ctx, cancel := context.WithTimeout(hr.Context(), requestTimeout)
		defer cancel()
		r := &request{Request: hr.WithContext(ctx), console: c, ctx: ctx, query: hr.URL.Query(), status: http.StatusOK,
			Section: rt.section, permissions: c.Permissions(ctx), holder: holderOf(httpd.CallerOf(ctx))}
		optional, giveUp := context.WithCancel(ctx)
		defer giveUp()
		r.optional, r.cluster = optional, &watchedCluster{Cluster: c.Observer(ctx).Cluster, onTimeout: giveUp}
		r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
		data, err := r.run(rt.handle)
		if r.status == http.StatusServiceUnavailable {
			w.Header().Set("Retry-After", "1")
		}
		r.respond(w, rt.template, data, err)
	})
}

// holderOf names a client for package fair.
func holderOf(c httpd.Caller) string {
	if c.Mechanism == "" {
		return c.Host.String()
	}
	return c.Principal
}

// run calls a handler in one of the slots. The body is read before and the response is written after, so a slow client
// holds none.
func (r *request) run(handle func(*request) (any, error)) (data any, err error) {
	if err := r.ParseForm(); errors.As(err, new(*http.MaxBytesError)) {
		return nil, statusError{http.StatusRequestEntityTooLarge,
			fmt.Sprintf("The request exceeds the limit of %d MiB. Use the `streambus` command for larger input.", maxBodyBytes>>20)}
	} else if err != nil {
		return nil, invalid("The request is malformed.")
	}
	if !r.console.slots.TryAcquire(r.holder) {
		if r.console.warned.Due(time.Now(), time.Minute) {
			r.console.Logger.Warn("refusing console requests: too many are in progress", "refused", r.holder,
				"largest_holder", r.console.slots.Largest())
		}
		r.status = http.StatusServiceUnavailable
		return nil, statusError{r.status, fmt.Sprintf("This broker is already serving %d console requests. Try again in a moment.", maxRequests)}
	}
	defer r.console.slots.Release(r.holder)
	if err := r.connect(); err != nil {
		return nil, err
	}
	defer r.admin.Close()
	return handle(r)
}

// connect sets r.admin, whose connections end with r.ctx.
func (r *request) connect() (err error) {
	r.admin, err = admin.Connect(admin.Options{
		Dial: func(context.Context) (net.Conn, error) {
			c := r.console.Dial(r.ctx)
			context.AfterFunc(r.ctx, func() { _ = c.Close() }) // franz-go ignores contexts while it sets up a connection
			return c, nil
		},
		Via: "this broker", ClientID: "streambus-console", Timeout: callTimeout,
	})
	return err
}

// request is one HTTP request. It is also the dot of the page's template.
type request struct {
	*http.Request
	console     *console
	ctx         context.Context
	optional    context.Context // for calls that a page can do without; ends when the observer finds a hung broker
	cluster     *watchedCluster
	query       url.Values
	admin       *admin.Client // acts as the user; valid while the handler runs
	permissions *acl.View
	holder      string      // of its slots
	status      int         // of a page that has no error
	submission  *submission // that this request applies, if any
	managed     bool        // Topic belongs to the schema registry; set by loadTopic

	Section  string
	Topic    admin.TopicHealth // set by loadTopic
	Contents topicContents     // set by loadTopic
	Data     any

	mu       sync.Mutex
	Warnings []string // about data that the page lacks
}

// warn shows err, if any, above a page that is still useful without the data. It is safe for concurrent use.
func (r *request) warn(err error) {
	if err == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if text := r.explain(err); !slices.Contains(r.Warnings, text) {
		r.Warnings = append(r.Warnings, text)
	}
}

// concurrently runs independent calls, so that a page takes as long as its slowest one.
func concurrently(calls ...func()) {
	var wg sync.WaitGroup
	panics := make(chan any, len(calls))
	for _, call := range calls {
		wg.Go(func() {
			defer func() { panics <- recover() }()
			call()
		})
	}
	wg.Wait()
	for range calls {
		if p := <-panics; p != nil {
			panic(p) // here the listener recovers it
		}
	}
}

// User returns the name of the authenticated user, or "" for an anonymous one.
func (r *request) User() string {
	if c := httpd.CallerOf(r.ctx); c.Mechanism != "" {
		return strings.TrimPrefix(c.Principal, "User:")
	}
	return ""
}

// CanLogIn reports whether the page offers a login.
func (r *request) CanLogIn() bool { return r.console.Passwords && r.User() == "" }

// ReadOnly reports whether the forms are disabled.
func (r *request) ReadOnly() bool { return r.console.ReadOnly }

// Param returns a query parameter.
func (r *request) Param(name string) string { return r.query.Get(name) }

// With returns the page's URL with some query parameters replaced. An empty value removes one.
func (r *request) With(pairs ...any) string {
	var all []any
	for name := range r.query {
		if name != doneParam {
			all = append(all, name, r.query.Get(name))
		}
	}
	return pathTo(strings.TrimPrefix(r.URL.EscapedPath(), prefix), append(all, pairs...)...)
}

// pathTo returns the URL of a console path, with pairs of query parameters and values. Empty values are omitted.
func pathTo(path string, pairs ...any) string {
	q := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if name, value := fmt.Sprint(pairs[i]), fmt.Sprint(pairs[i+1]); value != "" {
			q.Set(name, value)
		} else {
			q.Del(name)
		}
	}
	if len(q) == 0 {
		return prefix + path
	}
	return prefix + path + "?" + q.Encode()
}

func topicPath(topic string) string { return "/topics/" + url.PathEscape(topic) }
func topicURL(topic string) string  { return pathTo(topicPath(topic)) }
func groupURL(group string) string  { return pathTo("/group", "name", group) }
