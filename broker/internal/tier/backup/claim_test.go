package backup

import (
	"errors"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/tier/format"
)

// writeAs stores a backup whose image has the given state.
func (c *collection) writeAs(id, state format.BackupID, origin *format.Origin) {
	c.apply(meta.SetBackup(meta.Backup{Number: state.Number, First: state.Number, Nonce: state.Nonce, Time: state.Time, Detached: true}))
	c.must(write(c.t.Context(), c, id, c.image, c.controller.Settings(), format.Backup{Origin: origin}))
}

func TestProtector(t *testing.T) {
	type ids = []format.BackupID
	origin, horizon := format.BackupID{Number: 4, Nonce: 1<<32 | 2, Time: 1}, format.BackupID{Number: 5, Nonce: 2<<32 | 3}
	ofCopy := format.BackupID{Number: 4, Nonce: 1<<32 | 9, Time: 2}
	claim, successor := format.BackupID{Number: ClaimStep, Nonce: 7}, format.BackupID{Number: ClaimStep + 1, Nonce: 7<<32 | 8}
	c := newCollection(t)
	check := func(listed ids, want format.BackupID, wantErr error) {
		t.Helper()
		if got, err := Protector(t.Context(), c, listed, claim); got != want || !errors.Is(err, wantErr) {
			t.Errorf("%v: %v, %v", listed, got, err)
		}
	}
	restored := &format.Origin{Number: origin.Number, DataMs: origin.Time}
	for state, recorded := range map[format.BackupID]*format.Origin{claim: restored, origin: nil} { // a restore, and `bucket claim`
		c.writeAs(claim, state, recorded)
		check(ids{origin, horizon, claim}, origin, nil)
		check(ids{horizon, claim, successor}, claim, nil)
		check(ids{horizon, claim}, claim, ErrRefused)
		check(ids{ofCopy, claim}, claim, ErrRefused)
		check(ids{claim}, claim, ErrRefused) // K6
	}
	c.writeAs(claim, claim, nil) // a restore by format version 3
	check(ids{origin, horizon, claim}, claim, ErrRefused)
	check(ids{horizon, claim, successor}, claim, nil)
}

func TestClaimNeedsProtector(t *testing.T) {
	for name, cause := range map[string]func(c *collection){
		"a read-only restore of an unconfirmed claim": func(c *collection) {
			claim := format.BackupID{Number: ClaimStep, Nonce: 7, Time: c.now.UnixMilli()}
			c.writeAs(claim, claim, &format.Origin{Number: 1, DataMs: 1})
		},
		"no backup is listed, but the bucket has an owner": func(c *collection) {
			for _, role := range []string{"expired backup", "horizon", "last backup"} {
				c.must(c.Delete(t.Context(), c.names[role]))
			}
			c.apply(meta.SetBackup(meta.Backup{Number: 3, Time: 1, Detached: true}))
		},
	} {
		c := newCollection(t)
		c.apply(meta.SetPointer(keyOf(livePartition), meta.Pointer{})) // so no object is missing
		cause(c)
		c.pass(ClaimGrace)
		if err := c.controller.Claim(t.Context(), false); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "owner may") {
			t.Errorf("%s: %v", name, err)
		}
		c.must(c.controller.Claim(t.Context(), true))
	}
}
