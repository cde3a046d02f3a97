package registry

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

// An import may copy the soft deletion of a referenced version, which stays readable. It may not remove that version.
func TestImportKeepsReferencedVersions(t *testing.T) {
	h := newHistory(t)
	h.mustRegister("part", fixed(1))
	whole := &Schema{Text: `["F1"]`, References: []Reference{{Name: "F1", Subject: "part", Version: 1}}}
	if _, err := h.register(Version{Subject: "whole", Schema: whole}); err != nil {
		t.Fatal(err)
	}
	remove := rpc.SchemaWrite{Op: opDeleteVersion, Subject: "part", Version: 1}
	for _, w := range []rpc.SchemaWrite{{Op: opSetMode, Subject: "part", Value: `{"mode":"IMPORT"}`, Force: true}, remove} {
		if _, err := h.write(w); err != nil {
			t.Fatalf("%s: %v", w.Op, err)
		}
	}
	remove.Permanent = true
	if _, err := h.write(remove); err == nil || !strings.Contains(err.Error(), "references exist") {
		t.Errorf("the permanent deletion: %v", err)
	}
}
