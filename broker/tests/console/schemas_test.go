package console

import (
	"net/http"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
)

func TestConsoleSchemas(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	b.SeedTopic("orders")
	v := b.Login("author", "allow all topic *")
	submit := func(url, subject, text, references string) harness.WebPage {
		return v.Post(url, "subject", subject, "type", "PROTOBUF", "schema", text, "references", references)
	}
	register, check := harness.FormURL("register-schema"), "/console/schema/check"
	order := func(fields string) string {
		return "syntax = \"proto3\";\nimport \"money.proto\";\nmessage Order {\n" + fields + "}\n"
	}
	const page = "/console/schema?subject=orders-value"
	v.Get("/console/schemas").Want(http.StatusOK, "No schemas yet")
	v.Get(page).Want(http.StatusNotFound, "not found")

	submit(register, "a/<b>", `syntax = "proto3"; message Money {} // <script>`, "").Want(http.StatusSeeOther)
	submit(register, "orders-value", order(""), "").Want(http.StatusUnprocessableEntity, "money.proto")
	submit(register, "orders-value", order(""), "money.proto").Want(http.StatusBadRequest, "NAME=SUBJECT@VERSION")
	for _, fields := range []string{"Money total = 1;\n", "Money total = 1;\nstring note = 2;\n", "string note = 2;\n"} {
		submit(register, "orders-value", order(fields), "money.proto=a/<b>").Want(http.StatusSeeOther)
	}
	v.Get(page).Want(http.StatusOK, "3 versions", "compatibility BACKWARD", "Changes from version 2 to 3", "-Money total = 1;")
	v.Get(page+"&version=2&compare=1").Want(http.StatusOK, "Changes from version 1 to 2", "+string note = 2;", "a/<b>, version 1")
	v.Get(page+"&version=2&compare=2").Want(http.StatusOK, "There are none")
	v.Get(page+"&version=9").Want(http.StatusNotFound, "no such version")
	v.Get("/console/schema?subject=a%2F%3Cb%3E").Want(http.StatusOK, "// <script>")
	v.Get("/console/topics/orders/schema").Want(http.StatusOK, "string note = 2;", "orders-key has no schema")
	v.Get(harness.FormURL("register-schema", "subject", "orders-value")).Want(http.StatusOK, "string note = 2;", "money.proto=a/<b>@1")

	const conflict = "the type of field 2 changed from string to int32"
	submit(check, "orders-value", order("int32 note = 2;\n"), "money.proto=a/<b>@1").Want(http.StatusOK, "not compatible", conflict)
	submit(register, "orders-value", order("int32 note = 2;\n"), "money.proto=a/<b>@1").Want(http.StatusConflict, conflict)
	submit(check, "orders-value", order("bytes note = 2;\n"), "money.proto=a/<b>@1").Want(http.StatusOK, "is compatible")
	if text := v.Get(page).Text(); !strings.Contains(text, "3 versions") {
		t.Errorf("a check or a refusal registered a schema: %s", text)
	}
}
