package rest

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/registry"
)

// A body within the size limit can hold a million references, which must be refused before they are decoded.
func TestBodyLimitsValues(t *testing.T) {
	decode := func(body string) (into versionJSON, err error) {
		c := &call{Request: httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))}
		err = c.body(&into)
		return into, err
	}
	got, err := decode(`{"schema":"\\","references":[` + strings.Repeat("{},", maxValues) + `{}]}`)
	if err == nil || registry.AsError(err).Code != registry.TooLarge || got.References != nil {
		t.Errorf("decoded %d references: %v", len(got.References), err)
	}
	if _, err := decode(`{"schema":"` + strings.Repeat(`\",`, 4*maxValues) + `"}`); err != nil {
		t.Errorf("commas in the schema: %v", err)
	}
}
