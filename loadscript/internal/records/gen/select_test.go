package gen

import "testing"

func TestSelect(t *testing.T) {
	const cart = `{"user": {"id": "a"}, "items": [{"sku": 1}, {"sku": 2}], "none": []}`
	for path, want := range map[string]string{
		"user.id": "a", "items.sku": "[1,2]", "items[].sku": "[1,2]", "items.skew": "", "user.name": "", "none[].sku": "[]",
	} {
		if got := Select([]byte(cart), path); string(got) != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}
