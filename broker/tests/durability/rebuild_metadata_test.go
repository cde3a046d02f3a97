package durability

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
)

// A rebuild loses all settings, users and ACLs, so it is only for metadata that is lost already.
func TestIntactMetadataIsNotRebuilt(t *testing.T) {
	t.Parallel()
	dir := testenv.MemDir(t)
	b := harness.Start(t, dir)
	b.CreateTopic("t")
	b.Stop()
	if _, err := broker.RebuildMetadata(t.Context(), dir); err == nil || !strings.Contains(err.Error(), "is intact") {
		t.Errorf("%v, want a refusal", err)
	}
}
