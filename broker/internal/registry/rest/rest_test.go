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

// The API's behaviour is tested in broker/tests/protocol/schemas_test.go.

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

func TestContextsAndRemovals(t *testing.T) {
	t.Parallel()
	const guid = "095d71cf-1255-6b9d-5e33-0ad575b3df5d" // of "string"
	url, str := brokertest.Start(t).WebURL(), schemaBody("AVRO", `"string"`)
	for _, c := range []struct{ request, body, want string }{
		{"POST /subjects/a/versions", schemaBody("AVRO", `{"type":"fixed","name":"F","size":1}`), `"id":1,`},
		{"POST /subjects/b/versions", str, `"id":2,`},
		{"POST /subjects/:.x:c/versions", str, `"id":1,`},
		{"POST /subjects/r/versions", `{"schema":"[\"F\"]","references":[{"name":"F","subject":"a","version":1}],
			"ruleSet":{"domainRules":[{"name":"n","type":"CEL"}]}}`, `"id":3,`},

		{"GET /schemas/ids/1?subject=c", "", `200 {"subject":":.x:c","version":1,"id":1,"guid":"` + guid},
		{"GET /schemas/ids/1?subject=unknown", "", `200 {"subject":"a","version":1,`},
		{"GET /schemas/ids/1", "", `200 {"id":1,`},
		{"GET /schemas/guids/" + guid, "", `200 {"guid":"` + guid},
		{"GET /schemas/guids/" + guid + "/ids", "", `[{"context":".","id":2},{"context":".x","id":1}]`},
		{"GET /schemas/guids/1" + guid[1:] + "/ids", "", `200 []`},
		{"GET /schemas?ruleType=CEL", "", `200 [{"subject":"r"`},
		{"GET /schemas?ruleType=JSONATA", "", `200 []`},
		{"GET /contexts/:.:/subjects?limit=0", "", `["a","b","r"]`},
		{"GET /contexts/a:b/subjects", "", `400 {`},

		{"DELETE /subjects/a/versions/1?permanent=true", "", "42206"},
		{"DELETE /subjects/a?permanent=true", "", "42206"},
		{"DELETE /subjects/r", "", "200"},
		{"GET /subjects/a/versions/1/referencedby", "", "[]"},
		{"GET /subjects/a/versions/1/referencedby?deleted=true", "", "[3]"},
		{"GET /subjects/a/versions/1/referencedby?deletedOnly=true", "", "[]"},

		{"DELETE /subjects/:.x:c", "", "200"},
		{"DELETE /contexts/x", "", "42211"},
		{"DELETE /contexts/:.:", "", "42211"},
		{"GET /contexts?contextPrefix=.x", "", `200 [".x"]`},
		{"DELETE /subjects/:.x:c?permanent=true", "", "200"},
		{"GET /contexts", "", `["."]`},
		{"DELETE /contexts/.x", "", "204"},
		{"POST /subjects/:.x:c/versions", str, `"id":2,`}, // R1

		{"PUT /config/b", `{"compatibility":"FULL","compatibilityGroup":"g"}`, "200"},
		{"PUT /config/b", `{"compatibility":null,"compatibilityGroup":null,"compatibilityPolicy":"SOUND"}`,
			`200 {"compatibilityPolicy":"SOUND"}`},
		{"PUT /config/b", `{"compatibility":null}`, "42203"},
		{"GET /config/b", "", `{"compatibilityGroup":"g","compatibilityLevel":"FULL","compatibilityPolicy":"SOUND"}`},
		{"PUT /config/b", `{"compatibilityGroup":"","compatibilityPolicy":""}`, "200"},
		{"GET /config/b", "", `{"compatibilityLevel":"FULL"}`},
		{"PUT /mode/b", `{"mode":"READONLY"}`, "200"},
		{"PUT /mode/b", `{"mod":"READONLY"}`, "42204"},
		{"PUT /mode/b", `{"mode":null}`, "42204"},
		{"GET /mode/b", "", "READONLY"},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		if status, response := send(t, method, url+path, c.body); !strings.Contains(fmt.Sprint(status, " ", response), c.want) {
			t.Errorf("%s %s: got %d %s, want %s", c.request, c.body, status, response, c.want)
		}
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
		if status >= 500 || status/100 != 2 && (json.Unmarshal([]byte(response), &refusal) != nil || refusal.Code.Status() != status) {
			t.Errorf("%d %s", status, response)
		}
	})
}
