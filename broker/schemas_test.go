package broker_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/registry"
)

// withRegistry serves the schema registry on a free port.
const withRegistry = "web.listeners=http://127.0.0.1:0"

// registryClient calls a broker's schema registry.
type registryClient struct {
	t    testing.TB
	url  string
	user string // with the password "secret"; empty: anonymous
}

func (b *inProcess) registry() registryClient {
	return registryClient{t: b.t, url: "http://" + b.WebAddr().String()}
}

var registryHTTP = &http.Client{Timeout: testTimeout, Transport: &http.Transport{MaxIdleConnsPerHost: 64}}

// try sends "METHOD PATH". It returns the error code, which is 0 for success, and the response.
func (c registryClient) try(request, body string) (code int, response string, err error) {
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(c.t.Context(), method, c.url+path, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	if c.user != "" {
		req.SetBasicAuth(c.user, "secret")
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

// want sends a request, and checks the error code and parts of the response. A part that starts with = is all of it,
// and one that starts with ! must be absent. It repeats a request that a busy machine has made time out.
func (c registryClient) want(request, body string, code int, parts ...string) string {
	c.t.Helper()
	got, response, err := c.try(request, body)
	for i := 0; i < 10 && got/10000 == 5 && got != code; i++ {
		got, response, err = c.try(request, body)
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
		c.t.Fatalf("%s %.300s\n got %d %.1000s %v\nwant %d %q", request, body, got, response, cmp.Or[any](err, ""), code, parts)
	}
	return response
}

// schemaBody returns a request with a schema and further fields.
func schemaBody(text string, fields ...string) string {
	quoted, _ := json.Marshal(text) // a string always encodes
	return "{" + strings.Join(append(fields, `"schema":`+string(quoted)), ",") + "}"
}

// avroRecord returns an Avro record with fields of type int. A name that ends in ? has a default.
func avroRecord(name string, fields ...string) string {
	var out []string
	for _, f := range fields {
		name, optional := strings.CutSuffix(f, "?")
		out = append(out, fmt.Sprintf(`{"name":%q,"type":"int"%s}`, name, map[bool]string{true: `,"default":0`}[optional]))
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(out, ","))
}

func avroBody(name string, fields ...string) string { return schemaBody(avroRecord(name, fields...)) }

func guidOf(t testing.TB, response string) string {
	t.Helper()
	var v struct{ GUID string }
	if err := json.Unmarshal([]byte(response), &v); err != nil || v.GUID == "" {
		t.Fatalf("no GUID in %s: %v", response, err)
	}
	return v.GUID
}

// The scenarios share a broker, and each has a context or subjects of its own.
func TestSchemasAPI(t *testing.T) {
	t.Parallel()
	dir := memDir(t)
	b := start(t, dir, withRegistry)
	c := b.registry()

	// Neither reads nor refused writes create the topic.
	c.want("GET /subjects", "", 0, "=[]")
	c.want("GET /config", "", 0, `={"compatibilityLevel":"BACKWARD"}`)
	c.want("GET /mode", "", 0, `={"mode":"READWRITE"}`)
	c.want("GET /schemas/ids/1", "", 40403)
	c.want("POST /subjects/a/versions", schemaBody(`{"type":"nope"}`), 42201)
	c.want("POST /subjects/a/versions", schemaBody(`"int"`, `"id":7`), 42205)
	c.want("DELETE /subjects/a", "", 40401)
	c.want("DELETE /config", "", 0)
	c.want("PUT /mode", `{"mode":"SOMETIMES"}`, 42204)
	if topics, err := b.admin().ListTopics(t.Context()); err != nil || len(topics) > 0 {
		t.Fatalf("an unused registry has created %v, %v", topics.Names(), err)
	}

	for name, scenario := range map[string]func(registryClient){
		"evolution": schemaEvolution, "deletion": schemaDeletion, "references": schemaReferences, "modes": schemaModes,
		"contracts": schemaContracts, "requests": schemaBadRequests,
	} {
		t.Run(name, func(t *testing.T) { scenario(registryClient{t: t, url: c.url + "/contexts/." + name}) })
	}
	schemaContexts(c)

	before := c.want("GET /schemas?deleted=true", "", 0)
	b.wantLog("schema registered", "audit.subject=:.evolution:a/b.proto", "audit.id=1", "audit.principal=User:ANONYMOUS")
	b.wantLog("schema subject deleted", "audit.permanent=true")
	b.wantLog("schema configuration changed", "FULL")
	b.wantLog("schema mode changed", "audit.mode=IMPORT")
	b.stop()
	c = start(t, dir, withRegistry).registry()
	c.want("GET /schemas?deleted=true", "", 0, "="+before)
	c.want("POST /subjects/:.deletion:new/versions", avroBody("New"), 0, `"id":4,`)
}

func schemaEvolution(c registryClient) {
	const s = "/subjects/a%2Fb.proto"
	v1 := c.want("POST "+s+"/versions", avroBody("R", "a"), 0, `"version":1,"id":1,`)
	respelled := schemaBody(`{ "fields": [{"type": {"type": "int"}, "name": "a"}], "name": "R", "type": "record" }`)
	c.want("POST "+s+"/versions?normalize=true", respelled, 0, "="+v1)
	c.want("POST "+s, respelled, 0, "="+v1)
	c.want("POST "+s, avroBody("R", "b"), 40403)
	c.want("POST /subjects/other", avroBody("R", "a"), 40401)
	c.want("POST /subjects/other/versions", schemaBody(" "+avroRecord("R", "a")+"\n"), 0, `"id":1,`)

	c.want("POST "+s+"/versions", avroBody("R", "a", "b"), 409, "/b", "version 1", "default", "BACKWARD")
	c.want("POST /compatibility"+s+"/versions/latest?verbose=true", avroBody("R", "a", "b"), 0, `"is_compatible":false`, "version 1")
	c.want("POST /compatibility"+s+"/versions/1", avroBody("R", "a", "b?"), 0, `={"is_compatible":true}`)
	c.want("POST /compatibility"+s+"/versions/9", avroBody("R"), 40402)
	c.want("POST /compatibility/subjects/none/versions/1", avroBody("R"), 40401)
	c.want("POST "+s+"/versions", avroBody("R", "a", "b?"), 0, `"version":2,"id":2,`)
	c.want("POST "+s+"/versions", avroBody("R", "a"), 0, "="+v1)

	// Four candidates, against the versions {a} and {a, b?} or {a} and {a?}, tell all levels apart.
	c.want("POST /subjects/loosened/versions", avroBody("R", "a"), 0)
	c.want("POST /subjects/loosened/versions", avroBody("R", "a?"), 0)
	for level, want := range map[string]string{
		"NONE": "yyyy", "BACKWARD": "ynyy", "BACKWARD_TRANSITIVE": "nnyy", "FORWARD": "yyny", "FORWARD_TRANSITIVE": "yynn",
		"FULL": "ynny", "FULL_TRANSITIVE": "nnnn",
	} {
		c.want("PUT /config", fmt.Sprintf(`{"compatibility":%q}`, strings.ToLower(level)), 0, `={"compatibility":"`+level+`"}`)
		for i, candidate := range [][2]string{
			{s, avroBody("R", "a", "b")}, {s, avroBody("R", "a", "c")}, {s, avroBody("R")}, {"/subjects/loosened", avroBody("R")},
		} {
			c.want("POST /compatibility"+candidate[0]+"/versions", candidate[1], 0, fmt.Sprint(want[i] == 'y'))
		}
	}
	c.want("GET /config/a%2Fb.proto", "", 40408)
	c.want("PUT /config", `{"compatibility":"FULL"}`, 0)
	c.want("PUT /config/a%2Fb.proto", `{"compatibilityPolicy":"LENIENT"}`, 0)
	c.want("GET /config/a%2Fb.proto?defaultToGlobal=true", "", 0, `={"compatibilityLevel":"FULL","compatibilityPolicy":"LENIENT"}`)
	c.want("DELETE /config/a%2Fb.proto", "", 0, "LENIENT")
	c.want("DELETE /config/a%2Fb.proto", "", 40401)

	c.want("GET "+s+"/versions", "", 0, "=[1,2]")
	c.want("GET "+s+"/versions?offset=1&limit=5", "", 0, "=[2]")
	c.want("GET "+s+"/versions/latest", "", 0, `"version":2`)
	c.want("GET "+s+"/versions/-1/schema", "", 0, "="+avroRecord("R", "a", "b?"))
	c.want("GET /schemas/ids/1/schema", "", 0, "="+avroRecord("R", "a"))
	c.want("GET /schemas/guids/"+guidOf(c.t, v1), "", 0, `\"name\":\"a\"`, "!subject")
	c.want("GET /schemas/ids/1/subjects?limit=2", "", 0, `=[":.evolution:a/b.proto",":.evolution:loosened"]`)
	c.want("GET /schemas/ids/2/versions", "", 0, `=[{"subject":":.evolution:a/b.proto","version":2}]`)
	c.want("GET /subjects?subjectPrefix=o", "", 0, `=[":.evolution:other"]`)
	c.want("GET /schemas?subjectPrefix=a&latestOnly=true", "", 0, `"version":2`, `!"version":1`)

	c.want("PUT /config/nickname", `{"alias":"a/b.proto"}`, 0)
	c.want("GET /subjects/nickname/versions/1", "", 0, "="+v1)
	c.want("PUT /config/nickname", `{"alias":""}`, 0)
	c.want("GET /subjects/nickname/versions/1", "", 40401)
}

func schemaDeletion(c registryClient) {
	c.want("POST /subjects/s/versions", avroBody("R"), 0, `"id":1,`)
	c.want("POST /subjects/s/versions", avroBody("R", "a?"), 0, `"id":2,`)
	c.want("DELETE /subjects/s/versions/2?permanent=true", "", 40407)
	c.want("DELETE /subjects/s/versions/latest", "", 0, "=2")
	c.want("DELETE /subjects/s/versions/2", "", 40406)
	c.want("DELETE /subjects/s/versions/3", "", 40402)
	c.want("GET /subjects/s/versions/2", "", 40402)
	c.want("GET /subjects/s/versions/2?deleted=true", "", 0, `"deleted":true`)
	c.want("GET /subjects/s/versions?deletedOnly=true", "", 0, "=[2]")
	c.want("POST /subjects/s", avroBody("R", "a?"), 40403)
	c.want("POST /subjects/s?deleted=true", avroBody("R", "a?"), 0, `"id":2,`)
	c.want("GET /schemas/ids/2", "", 0)
	c.want("POST /subjects/s/versions", avroBody("R", "a?"), 0, `"version":3,"id":2,`)

	c.want("PUT /config/s", `{"compatibility":"NONE"}`, 0)
	c.want("DELETE /subjects/s?permanent=true", "", 40405)
	c.want("DELETE /subjects/s", "", 0, "=[1,3]")
	c.want("DELETE /subjects/s", "", 40404)
	c.want("GET /config/s", "", 40408)
	c.want("GET /subjects", "", 0, "=[]")
	c.want("GET /subjects?deleted=true", "", 0, `=[":.deletion:s"]`)
	c.want("GET /subjects/s/versions", "", 40401)
	c.want("POST /subjects/s/versions", schemaBody(`"string"`), 0, `"version":4,"id":3,`)
	c.want("DELETE /subjects/s", "", 0, "=[4]")
	c.want("DELETE /subjects/s/versions/1?permanent=true", "", 0, "=1")
	c.want("DELETE /subjects/s?permanent=true", "", 0, "=[2,3,4]")
	c.want("DELETE /subjects/s?permanent=true", "", 40401)
	c.want("GET /schemas/ids/3", "", 40403)
}

func schemaReferences(c registryClient) {
	order := func(version int) string {
		return schemaBody(`{"type":"record","name":"Order","fields":[{"name":"item","type":"Item"}]}`,
			fmt.Sprintf(`"references":[{"name":"Item","subject":"item","version":%d}]`, version))
	}
	c.want("POST /subjects/order/versions", order(1), 42201, "Register it first")
	c.want("POST /subjects/item/versions", avroBody("Item", "sku"), 0)
	c.want("POST /subjects/order/versions", order(-1), 0, `"id":2,`, `"subject":"item","version":1}`)
	c.want("POST /subjects/order", order(1), 0, `"id":2,`)
	c.want("POST /subjects/item/versions", avroBody("Item", "sku", "size?"), 0)
	c.want("POST /subjects/order/versions", order(2), 0, `"id":4,`)
	c.want("POST /subjects/item/versions", avroBody("Item", "sku", "size"), 0)
	c.want("PUT /config/order", `{"compatibility":"BACKWARD_TRANSITIVE"}`, 0)
	c.want("POST /subjects/order/versions", order(3), 409, "size", "version 1")

	c.want("GET /subjects/item/versions/1/referencedby", "", 0, "=[2]")
	c.want("GET /subjects/item/versions/3/referencedby", "", 0, "=[]")
	c.want("DELETE /subjects/item/versions/1", "", 42206, "ID 2")
	c.want("DELETE /subjects/item", "", 42206)
	c.want("DELETE /subjects/order", "", 0)
	c.want("DELETE /subjects/item", "", 0)
	c.want("POST /subjects/order/versions", order(1), 42201, "deleted")
	c.want("DELETE /subjects/item?permanent=true", "", 42206, "soft-deleted")
	c.want("DELETE /subjects/order?permanent=true", "", 0)
	c.want("DELETE /subjects/item?permanent=true", "", 0)
}

func schemaModes(c registryClient) {
	imported := func(text string, id, version int) string {
		return schemaBody(text, fmt.Sprintf(`"id":%d,"version":%d`, id, version))
	}
	c.want("POST /subjects/s/versions", schemaBody(`"int"`), 0, `"id":1,`)
	c.want("GET /mode/s", "", 40409)
	c.want("PUT /mode/s", `{"mode":"readonly"}`, 0, `={"mode":"READONLY"}`)
	c.want("POST /subjects/s/versions", schemaBody(`"int"`), 0, `"id":1,`)
	c.want("POST /subjects/s/versions", schemaBody(`"long"`), 42205, "read-only")
	c.want("DELETE /subjects/s", "", 42205)
	c.want("PUT /config/s", `{"compatibility":"NONE"}`, 42205)
	c.want("PUT /mode/s", `{"mode":"READWRITE"}`, 0)
	c.want("PUT /mode", `{"mode":"READONLY_OVERRIDE"}`, 0)
	c.want("POST /subjects/s/versions", schemaBody(`"long"`), 42205)
	c.want("DELETE /mode/s", "", 0)

	c.want("PUT /mode", `{"mode":"IMPORT"}`, 42205, "force")
	c.want("PUT /mode?force=true", `{"mode":"IMPORT"}`, 0)
	c.want("GET /mode/s?defaultToGlobal=true", "", 0, "IMPORT")
	c.want("POST /subjects/s/versions", schemaBody(`"long"`), 42205, "must have an id")
	c.want("POST /subjects/s/versions", imported(`{ "type": "string" }`, 100, 7), 0, `"version":7,"id":100,`, `{ \"type\"`)
	c.want("POST /subjects/s/versions", imported(`"string"`, 100, 7), 0, `"version":7,"id":100,`)
	c.want("POST /subjects/s/versions", imported(`"bytes"`, 50, 3), 0)
	c.want("POST /subjects/s/versions", imported(`"float"`, 51, 3), 42205, "Version 3")
	c.want("POST /subjects/t/versions", imported(`"string"`, 100, 1), 0, `{ \"type\"`)
	c.want("DELETE /subjects/s/versions/3", "", 0)
	c.want("POST /subjects/u/versions", imported(`"float"`, 50, 1), 42205, "id 50")
	c.want("DELETE /subjects/s/versions/3?permanent=true", "", 0)
	c.want("POST /subjects/u/versions", imported(`"float"`, 50, 1), 0)
	c.want("GET /subjects/s/versions", "", 0, "=[1,7]")
	c.want("DELETE /mode", "", 0, "IMPORT")
	c.want("POST /subjects/v/versions", schemaBody(`"double"`, `"version":2`), 42201, "next version")
	c.want("POST /subjects/v/versions", schemaBody(`"double"`, `"version":1`), 0, `"id":101,`)
}

func schemaContracts(c registryClient) {
	major := func(n int) string { return fmt.Sprintf(`"metadata":{"properties":{"major":"%d"}}`, n) }
	const rules = `"ruleSet":{"domainRules":[{"expr":"a > 0","name":"positive"}]}`
	plain := c.want("POST /subjects/s/versions", avroBody("R", "a"), 0, `"id":1,`)
	ruled := c.want("POST /subjects/s/versions", schemaBody(avroRecord("R", "a"), major(1), rules), 0, `"id":2,`, major(1), rules)
	if guidOf(c.t, plain) == guidOf(c.t, ruled) {
		c.t.Error("metadata and rules do not change the GUID")
	}
	c.want("POST /subjects/s", avroBody("R", "a"), 0, "="+ruled)
	c.want("POST /subjects/s/versions", avroBody("R", "a", "b?"), 0, `"id":3,`, major(1), rules)
	c.want("POST /subjects/s/versions", schemaBody(`"int"`, major(2)), 409)
	c.want("PUT /config/s", `{"compatibilityGroup":"major"}`, 0)
	c.want("POST /subjects/s/versions", schemaBody(`"int"`, major(2)), 0)
	c.want("POST /subjects/s/versions", schemaBody(`"bytes"`, major(1)), 409, "version 3")
	c.want("GET /subjects/s/metadata?key=major&value=1", "", 0, `"version":3`)
	c.want("GET /subjects/s/metadata?key=major&value=3", "", 40403)

	c.want("POST /subjects/s/versions", `{"metadata":{"properties":{"major":"2","owner":"x"}}}`, 0, `"version":5,`, `"schema":"\"int\""`)
	c.want("POST /subjects/s", `{"metadata":{}}`, 42201)
	c.want("POST /subjects/s/versions", schemaBody(avroRecord("R", "a"), major(1), `"version":-1`), 0, `"confluent:version":"6"`)
	c.want("PUT /config/t", `{"defaultMetadata":{"properties":{"owner":"x"}}}`, 0)
	c.want("POST /subjects/t/versions", schemaBody(`"int"`, major(1)), 0, `{"major":"1","owner":"x"}`)
	c.want("POST /subjects/t", schemaBody(`"int"`, major(1)), 0, `"version":1,`)
}

func schemaBadRequests(c registryClient) {
	for _, path := range []string{
		"/associations/resources/-/orders?resourceType=topic", "/associations/resources//orders", "/subjects//versions",
	} {
		c.want("GET "+path, "", 404)
	}
	c.want("PUT /subjects", "", 405)
	c.want("GET /subjects/s/versions/0", "", 42202)
	c.want("GET /subjects/s/versions/4294967297", "", 42202)
	c.want("GET /subjects?limit=many", "", 400)
	c.want("GET /schemas/ids/x", "", 40403)
	c.want("GET /schemas/guids/x", "", 40403)
	c.want("POST /subjects/s/versions", `{"schema":{"type":"int"}}`, 400)
	c.want("POST /subjects/s/versions", `{}`, 42201)
	c.want("POST /subjects/s/versions", schemaBody(`"int"`, `"schemaType":"XML"`), 42201)
	c.want("POST /subjects/s/versions", schemaBody(`"int"`, `"metadata":[]`), 42201)
	c.want("POST /subjects/s/versions", schemaBody(strings.Repeat("[", 100_000)), 42201)
	c.want("POST /subjects/s/versions", schemaBody(`"int"`+strings.Repeat(" ", 1<<20)), 42209)
	c.want("POST /subjects/a%00b/versions", schemaBody(`"int"`), 42208)
	c.want("POST /subjects/:.empty:/versions", schemaBody(`"int"`), 42208)
	c.want("PUT /config", `{"compatibility":"SIDEWAYS"}`, 42203)
	c.want("PUT /config", `{"validateFields":true}`, 42203, "not supported")
	c.want("PUT /config", `{"alias":"s"}`, 42203)
	c.want("PUT /config", `null`, 42203)
	c.want("GET /subjects?deleted=true", "", 0, "=[]")
}

func schemaContexts(c registryClient) {
	c.t.Helper()
	c.want("GET /contexts?limit=3", "", 0, `=[".",".contracts",".evolution"]`)
	c.want("GET /schemas/ids/100/schema", "", 0, "string") // only in .modes
	c.want("GET /schemas/ids/100?subject=t", "", 0)
	c.want("GET /schemas/ids/100?subject=:.evolution:", "", 40403)
	c.want("POST /subjects/:.:plain/versions", schemaBody(`"boolean"`), 0, `"subject":"plain","version":1,"id":1,`)
	c.want("GET /schemas/ids/1/schema", "", 0, `="boolean"`)
	c.want("GET /schemas/ids/1/schema?subject=:.modes:s", "", 0, `="int"`)
	c.want("GET /subjects?subjectPrefix=", "", 0, `=["plain"]`)
	c.want("GET /subjects?subjectPrefix=:*:t", "", 0, `=[":.contracts:t",":.modes:t"]`)
	c.want("GET /config", "", 0, "BACKWARD")
	c.want("GET /config/:.evolution:", "", 0, "FULL")
	c.want("GET /schemas/types", "", 0, "AVRO", "JSON", "PROTOBUF")
	c.want("GET /v1/metadata/id", "", 0, "kafka-cluster")
	c.want("GET /", "", 0, "={}")
}
