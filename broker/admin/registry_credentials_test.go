package admin

import "testing"

// The test only derives options; it sends no request.
func TestRegistryKeepsPasswordsOffPlaintext(t *testing.T) {
	for address, want := range map[string]bool{
		"http://127.0.0.1:1": true, "http://localhost": true, "https://registry.invalid": true,
		"http://registry.invalid": false, "http://key:secret@registry.invalid": true,
	} {
		r, withheld, err := Options{User: "alice", Password: "a"}.registryOptions(address)
		if err != nil || (r.Password != "") != want || withheld == want {
			t.Errorf("%s: %+v, %v", address, r, err)
		}
	}
}
