package admin

import (
	"net/http"
	"testing"
)

// The test only builds requests; it sends none.
func TestRegistryKeepsPasswordsOffPlaintext(t *testing.T) {
	for address, want := range map[string]bool{
		"http://127.0.0.1:1": true, "http://localhost": true, "https://registry.invalid": true,
		"http://registry.invalid": false, "http://key:secret@registry.invalid": true,
	} {
		r, err := OpenRegistry(address, Options{User: "alice", Password: "a"})
		if err != nil {
			t.Fatal(err)
		}
		req := &http.Request{Header: http.Header{}}
		if err := r.authorize(req); err != nil || (req.Header.Get("Authorization") != "") != want {
			t.Errorf("%s: %v, %v", address, req.Header, err)
		}
	}
}
