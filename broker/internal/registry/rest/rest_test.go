package rest_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	neturl "net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/broker/brokertest"
	"github.com/streambus/streambus/broker/internal/registry"
)

// The API's behaviour is tested in package broker (schemas_test.go).

func send(t testing.TB, method, url, body string) (status int, response string) {
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Skip(err) // a fuzzed URL
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(data)
}

func schemaBody(kind, text string) string {
	body, _ := json.Marshal(map[string]string{"schemaType": kind, "schema": text}) // strings always encode
	return string(body)
}

// References never reach a URL or a file (R12).
func TestReferencesStayInside(t *testing.T) {
	var fetched atomic.Int32
	mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fetched.Add(1)
		fmt.Fprint(w, `{}`)
	}))
	defer mock.Close()
	dir := t.TempDir()
	for name, text := range map[string]string{"a.json": `{"type":"string"}`, "a.proto": `syntax = "proto3";`} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(dir)
	url := brokertest.Start(t).WebURL() + "/subjects/s/versions"
	for _, body := range []string{
		schemaBody("JSON", `{"$ref":"`+mock.URL+`/a.json"}`), schemaBody("JSON", `{"$ref":"file://`+dir+`/a.json"}`),
		schemaBody("JSON", `{"$ref":"a.json"}`), schemaBody("JSON", `{"$id":"`+mock.URL+`/b.json","$ref":"a.json"}`),
		schemaBody("PROTOBUF", `syntax = "proto3"; import "a.proto";`),
		schemaBody("PROTOBUF", `syntax = "proto3"; import "`+dir+`/a.proto";`),
	} {
		if status, response := send(t, "POST", url, body); status != http.StatusUnprocessableEntity {
			t.Errorf("%s: %d %s", body, status, response)
		}
	}
	send(t, "POST", url, schemaBody("JSON", `{"$schema":"`+mock.URL+`/meta"}`))
	if fetched.Load() > 0 {
		t.Error("the registry fetched a URL")
	}
}

// No request causes a server error, and every refusal is JSON whose code matches its status.
func FuzzRequests(f *testing.F) {
	methods := []string{"GET", "POST", "PUT", "DELETE"}
	f.Add(byte(1), "subjects/a/versions", schemaBody("AVRO", `{"type":"record","name":"A","fields":[]}`))
	f.Add(byte(1), "subjects/b/versions",
		`{"schema":"\"A\"","references":[{"name":"A","subject":"a","version":-1}],"metadata":{"properties":{"k":"v"}}}`)
	f.Add(byte(1), "contexts/.c/subjects/p/versions?format=serialized", schemaBody("PROTOBUF", `message M { optional int32 n = 1; }`))
	f.Add(byte(1), "compatibility/subjects/a/versions/latest?verbose=true", schemaBody("JSON", `{"type":"object"}`))
	f.Add(byte(2), "config/c", `{"compatibility":"FULL","alias":"a","compatibilityGroup":"k","normalize":true}`)
	f.Add(byte(2), "mode/:.i:?force=true", `{"mode":"IMPORT"}`)
	f.Add(byte(1), "subjects/:.i:s/versions", `{"schema":"\"int\"","id":7,"version":3,"guid":"00000000-0000-0000-0000-000000000001"}`)
	f.Add(byte(0), "schemas?deleted=true&offset=1&limit=2&subjectPrefix=:*:", "")
	f.Add(byte(0), "subjects/b/metadata?key=k&value=v", "")
	f.Add(byte(0), "schemas/ids/1/versions?subject=a", "")
	f.Add(byte(3), "subjects/b/versions/1?permanent=false", "")
	url := brokertest.Start(f).WebURL()
	f.Fuzz(func(t *testing.T, method byte, path, body string) {
		if strings.ContainsFunc(path, func(r rune) bool { return r <= ' ' || r == '%' }) || strings.HasPrefix(path, "console") {
			path = "subjects/" + neturl.PathEscape(path) + "/versions"
		}
		status, response := send(t, methods[int(method)%len(methods)], url+"/"+path, body)
		var refusal registry.Error
		if status >= 500 || status != 200 && (json.Unmarshal([]byte(response), &refusal) != nil || refusal.Code.Status() != status) {
			t.Errorf("%d %s", status, response)
		}
	})
}
