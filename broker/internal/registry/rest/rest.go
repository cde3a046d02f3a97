// Package rest serves the schema registry with Confluent's REST API. It translates requests and responses; package
// registry decides and authorizes.
package rest

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/internal/registry"
	"github.com/streambus/streambus/wire/schema"
)

const (
	contentType = "application/vnd.schemaregistry.v1+json"

	maxBody   = 4 * schema.MaxText // JSON escapes enlarge a schema
	largeBody = 64 << 10
	maxLarge  = 8        // large requests in progress
	maxValues = 64 << 10 // in a body; a decoded one takes many times the bytes of its text
)

// Handler serves the API.
type Handler struct {
	session func(*http.Request) *registry.Session
	large   chan struct{}
}

// New returns a Handler. session returns the registry with the permissions of a request's client.
func New(session func(*http.Request) *registry.Session) *Handler {
	return &Handler{session: session, large: make(chan struct{}, maxLarge)}
}

// call is one request.
type call struct {
	*registry.Session
	*http.Request
	query   url.Values
	context string   // from a base URL that ends in /contexts/NAME
	scoped  bool     // the base URL names a context, which may be the default one
	args    []string // the path segments that matched wildcards
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", contentType)
	if r.ContentLength < 0 || r.ContentLength > largeBody {
		select {
		case h.large <- struct{}{}:
			defer func() { <-h.large }()
		case <-r.Context().Done():
			return
		}
	}
	c := &call{Request: r, query: r.URL.Query(), context: registry.DefaultContext}
	serve, err := c.route(w)
	var response any
	if err == nil {
		c.Session = h.session(r)
		response, err = serve(c)
	}
	if err != nil {
		e := registry.AsError(err)
		w.WriteHeader(e.Code.Status())
		response = e
	} else if response == (noContent{}) {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	_ = respond(w, response) // fails only if the client is gone
}

// route finds the request's handler. It splits the path before unescaping it, because subjects contain slashes, and it
// never redirects, because serializers probe paths with empty segments and expect a JSON 404.
func (c *call) route(w http.ResponseWriter) (func(*call) (any, error), error) {
	path := strings.Split(strings.Trim(c.URL.EscapedPath(), "/"), "/")
	for i, segment := range path {
		path[i], _ = url.PathUnescape(segment) // EscapedPath is valid
	}
	if len(path) > 2 && path[0] == "contexts" {
		var err error
		if c.context, err = contextName(path[1]); err != nil {
			return nil, err
		}
		c.scoped, path = true, path[2:]
	}
	var allowed []string
	for _, r := range routes {
		if !slices.EqualFunc(r.path, path, func(want, got string) bool { return want == got || want == "*" && got != "" }) {
			continue
		}
		allowed = append(allowed, r.method)
		if r.method == c.Method {
			for i, segment := range r.path {
				if segment == "*" {
					c.args = append(c.args, path[i])
				}
			}
			return r.serve, nil
		}
	}
	if allowed == nil {
		return nil, registry.Errorf(http.StatusNotFound, "HTTP 404 Not Found")
	}
	w.Header().Set("Allow", strings.Join(allowed, ", "))
	return nil, registry.Errorf(http.StatusMethodNotAllowed, "HTTP 405 Method Not Allowed")
}

// contextName returns the context that a path segment names, with or without its leading dot and its colons.
func contextName(segment string) (string, error) {
	name := strings.Trim(segment, ":")
	if strings.Contains(name, ":") {
		return "", registry.Errorf(registry.BadRequest, "Context name '%.100s' cannot contain a colon", name)
	}
	return "." + strings.TrimPrefix(name, "."), nil
}

// Responses that are not one JSON value in memory.
type (
	noContent struct{}
	text      string
	versions  []versionJSON
)

func respond(w io.Writer, response any) error {
	switch response := response.(type) {
	case text:
		_, err := io.WriteString(w, string(response))
		return err
	case versions: // may be as large as the registry
		out := bufio.NewWriter(w)
		_ = out.WriteByte('[') // out keeps its first error
		for i, v := range response {
			if i > 0 {
				_ = out.WriteByte(',')
			}
			if err := respond(out, v); err != nil {
				return err
			}
		}
		_ = out.WriteByte(']')
		return out.Flush()
	}
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	return e.Encode(response)
}

// body decodes the request's body.
func (c *call) body(into any) error {
	data, err := io.ReadAll(http.MaxBytesReader(nil, c.Body, maxBody))
	if tooLarge := (*http.MaxBytesError)(nil); errors.As(err, &tooLarge) {
		return registry.Errorf(registry.TooLarge, "The request is too large: a schema may have at most %d bytes.", schema.MaxText)
	}
	if countValues(data) > maxValues {
		return registry.Errorf(registry.TooLarge, "The request has more than %d JSON values outside its schema.", maxValues)
	}
	if err == nil {
		err = json.Unmarshal(data, into)
	}
	if err != nil {
		return registry.Errorf(registry.BadRequest, `The request body is invalid: %.200s. Send a JSON object, with any schema as a string.`, err)
	}
	return nil
}

// countValues counts the values in a JSON text by the commas between them. The text need not be valid.
func countValues(text []byte) int {
	n, quoted := 1, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case c == ',' && !quoted:
			n++
		}
	}
	return n
}

// subject returns the subject in the path. Without one, that is the context or the whole registry.
func (c *call) subject() string {
	if len(c.args) == 0 {
		return registry.Qualify(c.context, "")
	}
	return registry.Qualify(c.context, c.args[0])
}

// hint returns the subject or context in which to look for an ID.
func (c *call) hint() string { return registry.Qualify(c.context, c.query.Get("subject")) }

// prefix returns the subjectPrefix of a listing. By default, that covers all contexts unless the URL names one.
func (c *call) prefix() string {
	prefix := c.query.Get("subjectPrefix")
	if !c.query.Has("subjectPrefix") && !c.scoped {
		return registry.AllContexts
	}
	if c.context != registry.DefaultContext {
		prefix = strings.TrimPrefix(prefix, registry.AllContexts)
	}
	return registry.Qualify(c.context, prefix)
}

// version returns the version number that follows the subject in the path.
func (c *call) version() (int32, error) {
	if strings.EqualFold(c.args[1], "latest") {
		return registry.Latest, nil
	}
	n, err := strconv.ParseInt(c.args[1], 10, 32)
	if err != nil || n < 1 && n != registry.Latest {
		return 0, registry.Errorf(registry.InvalidVersion, `The specified version '%.40s' is not a valid version id. `+
			`Allowed values are between [1, 2^31-1] and the string "latest"`, c.args[1])
	}
	return int32(n), nil
}

// id returns the schema ID in the path.
func (c *call) id() (int32, error) {
	n, err := strconv.ParseInt(c.args[0], 10, 32)
	if err != nil {
		return 0, registry.Errorf(registry.SchemaNotFound, "Schema %.40s not found", c.args[0])
	}
	return int32(n), nil
}

func (c *call) flag(name string) bool { return strings.EqualFold(c.query.Get(name), "true") }

func (c *call) filter() registry.Filter {
	switch {
	case c.flag("deletedOnly"):
		return registry.OnlyDeleted
	case c.flag("deleted"):
		return registry.WithDeleted
	}
	return registry.Live
}

// page applies offset and limit to a listing, and converts the rest. A limit below 1 means none.
func page[T, U any](c *call, all []T, convert func(T) U) ([]U, error) {
	bounds := map[string]int{"offset": 0, "limit": -1}
	for name := range bounds {
		if value := c.query.Get(name); value != "" {
			n, err := strconv.Atoi(value)
			bounds[name] = n
			if err != nil {
				return nil, registry.Errorf(registry.BadRequest, "The parameter %s must be a number.", name)
			}
		}
	}
	all = all[min(max(bounds["offset"], 0), len(all)):]
	if limit := bounds["limit"]; limit > 0 {
		all = all[:min(limit, len(all))]
	}
	out := make([]U, len(all))
	for i, item := range all {
		out[i] = convert(item)
	}
	return out, nil
}

func same[T any](v T) T { return v }
