package meta

import (
	"errors"
	"strings"
	"testing"
)

// The names are those that release 0.9 looks for, and registers itself.
func TestCapabilitiesAreAnnouncedAndRequired(t *testing.T) {
	previous := Broker{Features: map[string]Range{}}
	for name := range strings.FieldsSeq("deletion.guard group.acls log.elections replica.verification retry.checks " +
		"schema.registry share.backlogs share.delivery topic.defaults unstable.digests") {
		name = "streambus." + name
		previous.Features[name] = Range{Max: 1}

		b := Broker{Features: SupportedFeatures()}
		if !b.Has(name) {
			t.Errorf("%s is not announced", name)
		}
		delete(b.Features, name)
		if err := b.CheckRelease(); !errors.Is(err, ErrOldRelease) {
			t.Errorf("without %s, the check returns %v", name, err)
		}
	}
	if err := previous.CheckRelease(); err != nil {
		t.Errorf("the previous release is refused: %v", err)
	}
}
