package protocol

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
)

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
	dir := harness.MemDir(t)
	b := harness.Start(t, dir, harness.AnyWeb)
	c := b.Registry()

	// Neither reads nor refused writes create the topic.
	c.Want("GET /subjects", "", 0, "=[]")
	c.Want("GET /config", "", 0, `={"compatibilityLevel":"BACKWARD"}`)
	c.Want("GET /mode", "", 0, `={"mode":"READWRITE"}`)
	c.Want("GET /schemas/ids/1", "", 40403)
	c.Want("POST /subjects/a/versions", harness.SchemaBody(`{"type":"nope"}`), 42201)
	c.Want("POST /subjects/a/versions", harness.SchemaBody(`"int"`, `"id":7`), 42205)
	c.Want("DELETE /subjects/a", "", 40401)
	c.Want("DELETE /config", "", 0)
	c.Want("PUT /mode", `{"mode":"SOMETIMES"}`, 42204)
	if topics, err := b.Admin().ListTopics(t.Context()); err != nil || len(topics) > 0 {
		t.Fatalf("an unused registry has created %v, %v", topics.Names(), err)
	}

	for name, scenario := range map[string]func(harness.RegistryClient){
		"evolution": schemaEvolution, "deletion": schemaDeletion, "references": schemaReferences, "modes": schemaModes,
		"contracts": schemaContracts, "requests": schemaBadRequests,
	} {
		t.Run(name, func(t *testing.T) { scenario(harness.RegistryClient{T: t, URL: c.URL + "/contexts/." + name}) })
	}
	schemaContexts(c)

	before := c.Want("GET /schemas?deleted=true", "", 0)
	b.WantLog("schema registered", "audit.subject=:.evolution:a/b.proto", "audit.id=1", "audit.principal=User:ANONYMOUS")
	b.WantLog("schema subject deleted", "audit.permanent=true")
	b.WantLog("schema configuration changed", "FULL")
	b.WantLog("schema mode changed", "audit.mode=IMPORT")
	b.Stop()
	c = harness.Start(t, dir, harness.AnyWeb).Registry()
	c.Want("GET /schemas?deleted=true", "", 0, "="+before)
	c.Want("POST /subjects/:.deletion:new/versions", harness.AvroBody("New"), 0, `"id":4,`)
}

func schemaEvolution(c harness.RegistryClient) {
	const s = "/subjects/a%2Fb.proto"
	v1 := c.Want("POST "+s+"/versions", harness.AvroBody("R", "a"), 0, `"version":1,"id":1,`)
	respelled := harness.SchemaBody(`{ "fields": [{"type": {"type": "int"}, "name": "a"}], "name": "R", "type": "record" }`)
	c.Want("POST "+s+"/versions?normalize=true", respelled, 0, "="+v1)
	c.Want("POST "+s, respelled, 0, "="+v1)
	c.Want("POST "+s, harness.AvroBody("R", "b"), 40403)
	c.Want("POST /subjects/other", harness.AvroBody("R", "a"), 40401)
	c.Want("POST /subjects/other/versions", harness.SchemaBody(" "+harness.AvroRecord("R", "a")+"\n"), 0, `"id":1,`)

	c.Want("POST "+s+"/versions", harness.AvroBody("R", "a", "b"), 409, "/b", "version 1", "default", "BACKWARD")
	c.Want("POST /compatibility"+s+"/versions/latest?verbose=true", harness.AvroBody("R", "a", "b"), 0, `"is_compatible":false`, "version 1")
	c.Want("POST /compatibility"+s+"/versions/1", harness.AvroBody("R", "a", "b?"), 0, `={"is_compatible":true}`)
	c.Want("POST /compatibility"+s+"/versions/9", harness.AvroBody("R"), 40402)
	c.Want("POST /compatibility/subjects/none/versions/1", harness.AvroBody("R"), 40401)
	c.Want("POST "+s+"/versions", harness.AvroBody("R", "a", "b?"), 0, `"version":2,"id":2,`)
	c.Want("POST "+s+"/versions", harness.AvroBody("R", "a"), 0, "="+v1)

	// Four candidates, against the versions {a} and {a, b?} or {a} and {a?}, tell all levels apart.
	c.Want("POST /subjects/loosened/versions", harness.AvroBody("R", "a"), 0)
	c.Want("POST /subjects/loosened/versions", harness.AvroBody("R", "a?"), 0)
	for level, want := range map[string]string{
		"NONE": "yyyy", "BACKWARD": "ynyy", "BACKWARD_TRANSITIVE": "nnyy", "FORWARD": "yyny", "FORWARD_TRANSITIVE": "yynn",
		"FULL": "ynny", "FULL_TRANSITIVE": "nnnn",
	} {
		c.Want("PUT /config", fmt.Sprintf(`{"compatibility":%q}`, strings.ToLower(level)), 0, `={"compatibility":"`+level+`"}`)
		for i, candidate := range [][2]string{
			{s, harness.AvroBody("R", "a", "b")}, {s, harness.AvroBody("R", "a", "c")}, {s, harness.AvroBody("R")},
			{"/subjects/loosened", harness.AvroBody("R")},
		} {
			c.Want("POST /compatibility"+candidate[0]+"/versions", candidate[1], 0, fmt.Sprint(want[i] == 'y'))
		}
	}
	c.Want("GET /config/a%2Fb.proto", "", 40408)
	c.Want("PUT /config", `{"compatibility":"FULL"}`, 0)
	c.Want("PUT /config/a%2Fb.proto", `{"compatibilityPolicy":"LENIENT"}`, 0)
	c.Want("GET /config/a%2Fb.proto?defaultToGlobal=true", "", 0, `={"compatibilityLevel":"FULL","compatibilityPolicy":"LENIENT"}`)
	c.Want("DELETE /config/a%2Fb.proto", "", 0, "LENIENT")
	c.Want("DELETE /config/a%2Fb.proto", "", 40401)

	c.Want("GET "+s+"/versions", "", 0, "=[1,2]")
	c.Want("GET "+s+"/versions?offset=1&limit=5", "", 0, "=[2]")
	c.Want("GET "+s+"/versions/latest", "", 0, `"version":2`)
	c.Want("GET "+s+"/versions/-1/schema", "", 0, "="+harness.AvroRecord("R", "a", "b?"))
	c.Want("GET /schemas/ids/1/schema", "", 0, "="+harness.AvroRecord("R", "a"))
	c.Want("GET /schemas/guids/"+guidOf(c.T, v1), "", 0, `\"name\":\"a\"`, "!subject")
	c.Want("GET /schemas/ids/1/subjects?limit=2", "", 0, `=[":.evolution:a/b.proto",":.evolution:loosened"]`)
	c.Want("GET /schemas/ids/2/versions", "", 0, `=[{"subject":":.evolution:a/b.proto","version":2}]`)
	c.Want("GET /subjects?subjectPrefix=o", "", 0, `=[":.evolution:other"]`)
	c.Want("GET /schemas?subjectPrefix=a&latestOnly=true", "", 0, `"version":2`, `!"version":1`)

	c.Want("PUT /config/nickname", `{"alias":"a/b.proto"}`, 0)
	c.Want("GET /subjects/nickname/versions/1", "", 0, "="+v1)
	c.Want("PUT /config/nickname", `{"alias":""}`, 0)
	c.Want("GET /subjects/nickname/versions/1", "", 40401)
}

func schemaDeletion(c harness.RegistryClient) {
	c.Want("POST /subjects/s/versions", harness.AvroBody("R"), 0, `"id":1,`)
	c.Want("POST /subjects/s/versions", harness.AvroBody("R", "a?"), 0, `"id":2,`)
	c.Want("DELETE /subjects/s/versions/2?permanent=true", "", 40407)
	c.Want("DELETE /subjects/s/versions/latest", "", 0, "=2")
	c.Want("DELETE /subjects/s/versions/2", "", 40406)
	c.Want("DELETE /subjects/s/versions/3", "", 40402)
	c.Want("GET /subjects/s/versions/2", "", 40402)
	c.Want("GET /subjects/s/versions/2?deleted=true", "", 0, `"deleted":true`)
	c.Want("GET /subjects/s/versions?deletedOnly=true", "", 0, "=[2]")
	c.Want("POST /subjects/s", harness.AvroBody("R", "a?"), 40403)
	c.Want("POST /subjects/s?deleted=true", harness.AvroBody("R", "a?"), 0, `"id":2,`)
	c.Want("GET /schemas/ids/2", "", 0)
	c.Want("POST /subjects/s/versions", harness.AvroBody("R", "a?"), 0, `"version":3,"id":2,`)

	c.Want("PUT /config/s", `{"compatibility":"NONE"}`, 0)
	c.Want("DELETE /subjects/s?permanent=true", "", 40405)
	c.Want("DELETE /subjects/s", "", 0, "=[1,3]")
	c.Want("DELETE /subjects/s", "", 40404)
	c.Want("GET /config/s", "", 40408)
	c.Want("GET /subjects", "", 0, "=[]")
	c.Want("GET /subjects?deleted=true", "", 0, `=[":.deletion:s"]`)
	c.Want("GET /subjects/s/versions", "", 40401)
	c.Want("POST /subjects/s/versions", harness.SchemaBody(`"string"`), 0, `"version":4,"id":3,`)
	c.Want("DELETE /subjects/s", "", 0, "=[4]")
	c.Want("DELETE /subjects/s/versions/1?permanent=true", "", 0, "=1")
	c.Want("DELETE /subjects/s?permanent=true", "", 0, "=[2,3,4]")
	c.Want("DELETE /subjects/s?permanent=true", "", 40401)
	c.Want("GET /schemas/ids/3", "", 40403)
}

func schemaReferences(c harness.RegistryClient) {
	order := func(version int) string {
		return harness.SchemaBody(`{"type":"record","name":"Order","fields":[{"name":"item","type":"Item"}]}`,
			fmt.Sprintf(`"references":[{"name":"Item","subject":"item","version":%d}]`, version))
	}
	c.Want("POST /subjects/order/versions", order(1), 42201, "Register it first")
	c.Want("POST /subjects/item/versions", harness.AvroBody("Item", "sku"), 0)
	c.Want("POST /subjects/order/versions", order(-1), 0, `"id":2,`, `"subject":"item","version":1}`)
	c.Want("POST /subjects/order", order(1), 0, `"id":2,`)
	c.Want("POST /subjects/item/versions", harness.AvroBody("Item", "sku", "size?"), 0)
	c.Want("POST /subjects/order/versions", order(2), 0, `"id":4,`)
	c.Want("POST /subjects/item/versions", harness.AvroBody("Item", "sku", "size"), 0)
	c.Want("PUT /config/order", `{"compatibility":"BACKWARD_TRANSITIVE"}`, 0)
	c.Want("POST /subjects/order/versions", order(3), 409, "size", "version 1")

	c.Want("GET /subjects/item/versions/1/referencedby", "", 0, "=[2]")
	c.Want("GET /subjects/item/versions/3/referencedby", "", 0, "=[]")
	c.Want("DELETE /subjects/item/versions/1", "", 42206, "ID 2")
	c.Want("DELETE /subjects/item", "", 42206)
	c.Want("DELETE /subjects/order", "", 0)
	c.Want("DELETE /subjects/item", "", 0)
	c.Want("POST /subjects/order/versions", order(1), 42201, "deleted")
	c.Want("DELETE /subjects/item?permanent=true", "", 42206, "soft-deleted")
	c.Want("DELETE /subjects/order?permanent=true", "", 0)
	c.Want("DELETE /subjects/item?permanent=true", "", 0)
}

func schemaModes(c harness.RegistryClient) {
	imported := func(text string, id, version int) string {
		return harness.SchemaBody(text, fmt.Sprintf(`"id":%d,"version":%d`, id, version))
	}
	c.Want("POST /subjects/s/versions", harness.SchemaBody(`"int"`), 0, `"id":1,`)
	c.Want("GET /mode/s", "", 40409)
	c.Want("PUT /mode/s", `{"mode":"readonly"}`, 0, `={"mode":"READONLY"}`)
	c.Want("POST /subjects/s/versions", harness.SchemaBody(`"int"`), 0, `"id":1,`)
	c.Want("POST /subjects/s/versions", harness.SchemaBody(`"long"`), 42205, "read-only")
	c.Want("DELETE /subjects/s", "", 42205)
	c.Want("PUT /config/s", `{"compatibility":"NONE"}`, 42205)
	c.Want("PUT /mode/s", `{"mode":"READWRITE"}`, 0)
	c.Want("PUT /mode", `{"mode":"READONLY_OVERRIDE"}`, 0)
	c.Want("POST /subjects/s/versions", harness.SchemaBody(`"long"`), 42205)
	c.Want("DELETE /mode/s", "", 0)

	c.Want("PUT /mode", `{"mode":"IMPORT"}`, 42205, "force")
	c.Want("PUT /mode?force=true", `{"mode":"IMPORT"}`, 0)
	c.Want("GET /mode/s?defaultToGlobal=true", "", 0, "IMPORT")
	c.Want("POST /subjects/s/versions", harness.SchemaBody(`"long"`), 42205, "must have an id")
	c.Want("POST /subjects/s/versions", imported(`{ "type": "string" }`, 100, 7), 0, `"version":7,"id":100,`, `{ \"type\"`)
	c.Want("POST /subjects/s/versions", imported(`"string"`, 100, 7), 0, `"version":7,"id":100,`)
	c.Want("POST /subjects/s/versions", imported(`"bytes"`, 50, 3), 0)
	c.Want("POST /subjects/s/versions", imported(`"float"`, 51, 3), 42205, "Version 3")
	c.Want("POST /subjects/t/versions", imported(`"string"`, 100, 1), 0, `{ \"type\"`)
	c.Want("DELETE /subjects/s/versions/3", "", 0)
	c.Want("POST /subjects/u/versions", imported(`"float"`, 50, 1), 42205, "id 50")
	c.Want("DELETE /subjects/s/versions/3?permanent=true", "", 0)
	c.Want("POST /subjects/u/versions", imported(`"float"`, 50, 1), 0)
	c.Want("GET /subjects/s/versions", "", 0, "=[1,7]")
	c.Want("DELETE /mode", "", 0, "IMPORT")
	c.Want("POST /subjects/v/versions", harness.SchemaBody(`"double"`, `"version":2`), 42201, "next version")
	c.Want("POST /subjects/v/versions", harness.SchemaBody(`"double"`, `"version":1`), 0, `"id":101,`)
}

func schemaContracts(c harness.RegistryClient) {
	major := func(n int) string { return fmt.Sprintf(`"metadata":{"properties":{"major":"%d"}}`, n) }
	const rules = `"ruleSet":{"domainRules":[{"expr":"a > 0","name":"positive"}]}`
	plain := c.Want("POST /subjects/s/versions", harness.AvroBody("R", "a"), 0, `"id":1,`)
	ruled := c.Want("POST /subjects/s/versions", harness.SchemaBody(harness.AvroRecord("R", "a"), major(1), rules), 0, `"id":2,`,
		major(1), rules)
	if guidOf(c.T, plain) == guidOf(c.T, ruled) {
		c.T.Error("metadata and rules do not change the GUID")
	}
	c.Want("POST /subjects/s", harness.AvroBody("R", "a"), 0, "="+ruled)
	c.Want("POST /subjects/s/versions", harness.AvroBody("R", "a", "b?"), 0, `"id":3,`, major(1), rules)
	c.Want("POST /subjects/s/versions", harness.SchemaBody(`"int"`, major(2)), 409)
	c.Want("PUT /config/s", `{"compatibilityGroup":"major"}`, 0)
	c.Want("POST /subjects/s/versions", harness.SchemaBody(`"int"`, major(2)), 0)
	c.Want("POST /subjects/s/versions", harness.SchemaBody(`"bytes"`, major(1)), 409, "version 3")
	c.Want("GET /subjects/s/metadata?key=major&value=1", "", 0, `"version":3`)
	c.Want("GET /subjects/s/metadata?key=major&value=3", "", 40403)

	c.Want("POST /subjects/s/versions", `{"metadata":{"properties":{"major":"2","owner":"x"}}}`, 0, `"version":5,`, `"schema":"\"int\""`)
	c.Want("POST /subjects/s", `{"metadata":{}}`, 42201)
	c.Want("POST /subjects/s/versions", harness.SchemaBody(harness.AvroRecord("R", "a"), major(1), `"version":-1`), 0, `"confluent:version":"6"`)
	c.Want("PUT /config/t", `{"defaultMetadata":{"properties":{"owner":"x"}}}`, 0)
	c.Want("POST /subjects/t/versions", harness.SchemaBody(`"int"`, major(1)), 0, `{"major":"1","owner":"x"}`)
	c.Want("POST /subjects/t", harness.SchemaBody(`"int"`, major(1)), 0, `"version":1,`)
}

func schemaBadRequests(c harness.RegistryClient) {
	for _, path := range []string{
		"/associations/resources/-/orders?resourceType=topic", "/associations/resources//orders", "/subjects//versions",
	} {
		c.Want("GET "+path, "", 404)
	}
	c.Want("PUT /subjects", "", 405)
	c.Want("GET /subjects/s/versions/0", "", 42202)
	c.Want("GET /subjects/s/versions/4294967297", "", 42202)
	c.Want("GET /subjects?limit=many", "", 400)
	c.Want("GET /schemas/ids/x", "", 40403)
	c.Want("GET /schemas/guids/x", "", 40403)
	c.Want("POST /subjects/s/versions", `{"schema":{"type":"int"}}`, 400)
	c.Want("POST /subjects/s/versions", `{}`, 42201)
	c.Want("POST /subjects/s/versions", harness.SchemaBody(`"int"`, `"schemaType":"XML"`), 42201)
	c.Want("POST /subjects/s/versions", harness.SchemaBody(`"int"`, `"metadata":[]`), 42201)
	c.Want("POST /subjects/s/versions", harness.SchemaBody(strings.Repeat("[", 100_000)), 42201)
	c.Want("POST /subjects/s/versions", harness.SchemaBody(`"int"`+strings.Repeat(" ", 1<<20)), 42209)
	c.Want("POST /subjects/a%00b/versions", harness.SchemaBody(`"int"`), 42208)
	c.Want("POST /subjects/:.empty:/versions", harness.SchemaBody(`"int"`), 42208)
	c.Want("PUT /config", `{"compatibility":"SIDEWAYS"}`, 42203)
	c.Want("PUT /config", `{"validateFields":true}`, 42203, "not supported")
	c.Want("PUT /config", `{"alias":"s"}`, 42203)
	c.Want("PUT /config", `null`, 42203)
	c.Want("GET /subjects?deleted=true", "", 0, "=[]")
}

func schemaContexts(c harness.RegistryClient) {
	c.T.Helper()
	c.Want("GET /contexts?limit=3", "", 0, `=[".",".contracts",".evolution"]`)
	c.Want("GET /schemas/ids/100/schema", "", 0, "string") // only in .modes
	c.Want("GET /schemas/ids/100?subject=t", "", 0)
	c.Want("GET /schemas/ids/100?subject=:.evolution:", "", 40403)
	c.Want("POST /subjects/:.:plain/versions", harness.SchemaBody(`"boolean"`), 0, `"subject":"plain","version":1,"id":1,`)
	c.Want("GET /schemas/ids/1/schema", "", 0, `="boolean"`)
	c.Want("GET /schemas/ids/1/schema?subject=:.modes:s", "", 0, `="int"`)
	c.Want("GET /subjects?subjectPrefix=", "", 0, `=["plain"]`)
	c.Want("GET /subjects?subjectPrefix=:*:t", "", 0, `=[":.contracts:t",":.modes:t"]`)
	c.Want("GET /config", "", 0, "BACKWARD")
	c.Want("GET /config/:.evolution:", "", 0, "FULL")
	c.Want("GET /schemas/types", "", 0, "AVRO", "JSON", "PROTOBUF")
	c.Want("GET /v1/metadata/id", "", 0, "kafka-cluster")
	c.Want("GET /", "", 0, "={}")
}
