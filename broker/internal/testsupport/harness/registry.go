package harness

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/registry"
	"github.com/streambus/streambus/wire/schema"
)

// RegistryClient calls a broker's schema registry.
type RegistryClient struct {
	T    testing.TB
	URL  string
	User string // with the password "secret"; empty: anonymous
}

// Registry returns an anonymous client of the broker's schema registry.
func (b *Broker) Registry() RegistryClient {
	return RegistryClient{T: b.T, URL: "http://" + b.WebAddr().String()}
}

var registryHTTP = &http.Client{Timeout: Timeout, Transport: &http.Transport{MaxIdleConnsPerHost: 64}}

// Try sends "METHOD PATH". It returns the error code, which is 0 for success, and the response.
func (c RegistryClient) Try(request, body string) (code int, response string, err error) {
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(c.T.Context(), method, c.URL+path, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	if c.User != "" {
		req.SetBasicAuth(c.User, "secret")
	}
	resp, err := registryHTTP.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode == http.StatusOK {
		return 0, strings.TrimSpace(string(data)), err
	}
	var refusal registry.Error
	if json.Unmarshal(data, &refusal) != nil || refusal.Code.Status() != resp.StatusCode {
		return 0, "", fmt.Errorf("status %d has the body %s", resp.StatusCode, data)
	}
	return int(refusal.Code), refusal.Message, nil
}

// Want sends a request, and checks the error code and parts of the response. A part that starts with = is all of it,
// and one that starts with ! must be absent. It repeats a request that a busy machine has made time out.
func (c RegistryClient) Want(request, body string, code int, parts ...string) string {
	c.T.Helper()
	got, response, err := c.Try(request, body)
	for i := 0; i < 10 && got/10000 == 5 && got != code; i++ {
		got, response, err = c.Try(request, body)
	}
	ok := err == nil && got == code
	for _, part := range parts {
		switch part[0] {
		case '=':
			ok = ok && response == part[1:]
		case '!':
			ok = ok && !strings.Contains(response, part[1:])
		default:
			ok = ok && strings.Contains(response, part)
		}
	}
	if !ok {
		c.T.Fatalf("%s %.300s\n got %d %.1000s %v\nwant %d %q", request, body, got, response, cmp.Or[any](err, ""), code, parts)
	}
	return response
}

// SchemaBody returns a request with a schema and further fields.
func SchemaBody(text string, fields ...string) string {
	quoted, _ := json.Marshal(text) // a string always encodes
	return "{" + strings.Join(append(fields, `"schema":`+string(quoted)), ",") + "}"
}

// AvroRecord returns an Avro record with fields of type int. A name that ends in ? has a default.
func AvroRecord(name string, fields ...string) string {
	var out []string
	for _, f := range fields {
		name, optional := strings.CutSuffix(f, "?")
		out = append(out, fmt.Sprintf(`{"name":%q,"type":"int"%s}`, name, map[bool]string{true: `,"default":0`}[optional]))
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(out, ","))
}

// AvroBody returns a request with the schema of AvroRecord.
func AvroBody(name string, fields ...string) string { return SchemaBody(AvroRecord(name, fields...)) }

// FrameWithSchemaID returns a key or value that names a schema ID.
func FrameWithSchemaID(id int, body ...byte) []byte {
	return append(schema.AppendHeader(nil, uint32(id)), body...)
}
