package broker_test

import (
	"net/http"
	"strings"
	"testing"
)

func TestConsoleSchemas(t *testing.T) {
	t.Parallel()
	b := startWeb(t)
	b.topic("orders")
	v := b.login("author", "allow all topic *")
	submit := func(url, subject, text, references string) webPage {
		return v.post(url, "subject", subject, "type", "PROTOBUF", "schema", text, "references", references)
	}
	register, check := formURL("register-schema"), "/console/schema/check"
	order := func(fields string) string {
		return "syntax = \"proto3\";\nimport \"money.proto\";\nmessage Order {\n" + fields + "}\n"
	}
	const page = "/console/schema?subject=orders-value"
	v.get("/console/schemas").want(http.StatusOK, "No schemas yet")
	v.get(page).want(http.StatusNotFound, "not found")

	submit(register, "a/<b>", `syntax = "proto3"; message Money {} // <script>`, "").want(http.StatusSeeOther)
	submit(register, "orders-value", order(""), "").want(http.StatusUnprocessableEntity, "money.proto")
	submit(register, "orders-value", order(""), "money.proto").want(http.StatusBadRequest, "NAME=SUBJECT@VERSION")
	for _, fields := range []string{"Money total = 1;\n", "Money total = 1;\nstring note = 2;\n", "string note = 2;\n"} {
		submit(register, "orders-value", order(fields), "money.proto=a/<b>").want(http.StatusSeeOther)
	}
	v.get(page).want(http.StatusOK, "3 versions", "compatibility BACKWARD", "Changes from version 2 to 3", "-Money total = 1;")
	v.get(page+"&version=2&compare=1").want(http.StatusOK, "Changes from version 1 to 2", "+string note = 2;", "a/<b>, version 1")
	v.get(page+"&version=2&compare=2").want(http.StatusOK, "There are none")
	v.get(page+"&version=9").want(http.StatusNotFound, "no such version")
	v.get("/console/schema?subject=a%2F%3Cb%3E").want(http.StatusOK, "// <script>")
	v.get("/console/topics/orders/schema").want(http.StatusOK, "string note = 2;", "orders-key has no schema")
	v.get(formURL("register-schema", "subject", "orders-value")).want(http.StatusOK, "string note = 2;", "money.proto=a/<b>@1")

	const conflict = "the type of field 2 changed from string to int32"
	submit(check, "orders-value", order("int32 note = 2;\n"), "money.proto=a/<b>@1").want(http.StatusOK, "not compatible", conflict)
	submit(register, "orders-value", order("int32 note = 2;\n"), "money.proto=a/<b>@1").want(http.StatusConflict, conflict)
	submit(check, "orders-value", order("bytes note = 2;\n"), "money.proto=a/<b>@1").want(http.StatusOK, "is compatible")
	if text := v.get(page).text(); !strings.Contains(text, "3 versions") {
		t.Errorf("a check or a refusal registered a schema: %s", text)
	}
}
