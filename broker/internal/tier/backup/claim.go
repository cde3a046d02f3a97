package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/batch"
)

// A former owner may have gone on after its last backup. Its successor skips the leader epochs and producer IDs that it
// can have assigned.
const (
	LostEpochs      = meta.GenerationEpochs
	LostProducerIDs = meta.LostProducerIDs
)

// ClaimGrace is the Controller.Grace of a broker.
const ClaimGrace = 24 * time.Hour

// ErrRefused means that a claim or a restore would endanger data.
var ErrRefused = errors.New("refused")

// Used is the highest leader epoch and the next producer ID of one or more images.
type Used struct {
	Epoch      batch.Epoch
	ProducerID int64
}

// Add includes an image.
func (u *Used) Add(i *meta.Image) {
	u.ProducerID = max(u.ProducerID, i.NextProducerID)
	u.Epoch = max(u.Epoch, batch.Epoch(i.Generation()-1)*meta.GenerationEpochs) // also if it has no topic
	for t := range i.Topics.Values() {
		for n := range int32(t.Partitions) {
			u.Epoch = max(u.Epoch, decisions.LeaderEpoch(i, t, n))
		}
	}
}

// Survey reads the first and the last intact backup of each owner that the bucket has had. Unless force is set, it refuses
// if the latest owner seems to be running. resumed is the name of a claim that the caller wrote before an interruption, or "".
func Survey(ctx context.Context, s bucket.Store, listed []format.BackupID, now time.Time, force bool, resumed string) (u Used, err error) {
	owner, interval := uint64(1<<64-1), time.Duration(0)
	for n, id := range slices.Backward(listed) {
		first := n == 0 || listed[n-1].Number/ClaimStep != owner || id.Number%ClaimStep == 0 // claims may share a number
		if id.Number/ClaimStep == owner && !first {
			continue
		}
		b, err := Read(ctx, s, id)
		if _, defect := errors.AsType[*Defect](err); defect {
			continue
		} else if err != nil {
			return u, err
		}
		u.Add(b.Image)
		owner = id.Number / ClaimStep
		if interval == 0 {
			interval = time.Duration(b.IntervalMs) * time.Millisecond
		}
	}
	if last := len(listed) - 1; !force && last >= 0 && listed[last].Name() != resumed {
		if age := now.Sub(listed[last].At()); age < 3*interval {
			return u, fmt.Errorf("%w: the bucket's last backup is only %v old, so its cluster may still be running. Stop that "+
				"cluster and try again in %v, or pass --force to detach it", ErrRefused, age.Round(time.Second),
				(3*interval-age).Truncate(time.Second)+time.Second)
		}
	}
	return u, nil
}

// A Claim is the first backup of a new owner.
type Claim struct {
	State  meta.Backup    // for the new owner's metadata
	Origin *format.Origin // nil unless the new owner is a restore
}

// NewClaim returns the claim that follows the listed backups, for a cluster with the given state.
func NewClaim(state meta.Backup, listed []format.BackupID, now time.Time) Claim {
	return Claim{State: claimed(state, listed, randomLink(), now)}
}

// ID returns the ID of the claim's backup.
func (c Claim) ID() format.BackupID {
	return format.BackupID{Number: c.State.Number, Nonce: c.State.Nonce, Time: c.State.Time}
}

// Write stores the claim with an image. continues finds the backup that has protected the image's objects so far; if it is
// gone, Write withdraws the claim (K4).
func (c Claim) Write(ctx context.Context, s bucket.Store, i *meta.Image, v *config.View, continues func(format.BackupID) bool) error {
	if err := write(ctx, s, c.ID(), i, v, format.Backup{Origin: c.Origin}); err != nil {
		return err
	}
	listed, err := List(ctx, s)
	switch {
	case err != nil:
		return err
	case disowned(c.State, listed) != "":
		err = fmt.Errorf("%w: another cluster has claimed the bucket at the same time", ErrRefused)
	case !slices.ContainsFunc(listed, continues):
		err = fmt.Errorf("%w: the backup has just expired, and the bucket's owner is deleting its objects", ErrRefused)
	default:
		return nil
	}
	return errors.Join(err, s.Delete(ctx, c.ID().Name()))
}

// Protector returns the listed backup that protects the objects of the backup id from garbage collection. That is id,
// unless it is a claim without a successor: its writer may have stopped before the check in Claim.Write, or be about to
// withdraw it. The backup that it continues then counts instead. If that is gone or unknown, the error is ErrRefused.
func Protector(ctx context.Context, s bucket.Store, listed []format.BackupID, id format.BackupID) (format.BackupID, error) {
	if id.Number%ClaimStep != 0 || slices.ContainsFunc(listed, func(next format.BackupID) bool { return next.Nonce>>32 == id.Nonce }) {
		return id, nil
	}
	b, err := Read(ctx, s, id)
	if err != nil {
		return id, err
	}
	at := slices.Index(lineage(b.Image.Tiers.Backup, listed), true) // id itself, if a restore has recorded no origin
	if o := b.Origin; o != nil {
		at = slices.IndexFunc(listed, func(id format.BackupID) bool { return id.Number == o.Number && id.Time == o.DataMs })
	}
	if at < 0 || listed[at].Number >= id.Number {
		return id, fmt.Errorf("%w: %s is from a restore or claim that may not have finished, and the backup that it continues "+
			"may have expired, so the former owner may be deleting its objects", ErrRefused, id.Name())
	}
	return Protector(ctx, s, listed, listed[at])
}

// Claim makes a detached cluster the owner of its bucket. With force it accepts a running owner and missing objects, but
// never the bucket of another cluster ID. Errors: ErrRefused, meta.ErrNotController, the store's.
func (c *Controller) Claim(ctx context.Context, force bool) error {
	c.round.Lock()
	defer c.round.Unlock()
	image := c.Metadata.Image()
	state := image.Tiers.Backup
	if !c.Metadata.IsController() {
		return meta.ErrNotController
	} else if !state.Detached {
		return nil
	}
	own := format.Cluster{ID: image.ClusterID.String()}
	found, err := readCluster(ctx, c.Store)
	if err != nil && !errors.Is(err, bucket.ErrNotFound) {
		return err
	}
	listed, err := List(ctx, c.Store)
	if err != nil {
		return err
	}
	if found.ID == "" && len(listed) > 0 {
		last, err := Read(ctx, c.Store, listed[len(listed)-1])
		if err != nil {
			return err
		}
		found.ID = last.Image.ClusterID.String()
	}
	if found.ID != "" && found != own {
		return fmt.Errorf("%w: the bucket holds the data of cluster %s, and this is cluster %s. To get that data back, stop "+
			"this cluster and run `streambus restore`. Otherwise give this cluster another prefix", ErrRefused, found.ID, own.ID)
	}
	used, err := Survey(ctx, c.Store, listed, c.Clock.Stamp(), force, "")
	if err != nil {
		return err
	}
	continues := func(format.BackupID) bool { return true }
	if !force {
		if continues, err = c.checkClaim(ctx, image, listed, found.ID == ""); err != nil {
			return err
		}
	}
	if err := c.Store.Put(ctx, format.ClusterName, bucket.Bytes(own.Encode())); err != nil {
		return err
	}
	skip := func(i *meta.Image) meta.Change {
		return meta.AllocateProducerIDs(max(used.ProducerID, i.NextProducerID) + LostProducerIDs)
	}
	// The commit comes last, so that every new object is younger than the claim. The former owner relies on that.
	claim := NewClaim(state, listed, c.Clock.Stamp())
	if err := claim.Write(ctx, c.Store, image, c.Settings(), continues); err != nil {
		return err
	}
	if _, err := c.replace(ctx, state, claim.State, skip); err != nil {
		return err
	}
	c.Logger.Warn("claimed the bucket; any other cluster that uses it becomes detached", "backup", claim.ID().Name(), "forced", force)
	return nil
}

// checkClaim verifies that the owner has deleted nothing that the image needs, and returns the argument for Claim.Write.
// unowned says that neither the listing nor a GET (K6) has found a cluster in the bucket.
func (c *Controller) checkClaim(ctx context.Context, image *meta.Image, listed []format.BackupID, unowned bool) (
	func(format.BackupID) bool, error) {
	const advice = "Restore the bucket's own backup instead, or stop its owner and pass --force to accept any loss"
	r, err := Verifier{Store: c.Store, Parallel: c.Parallel}.Verify(ctx, image)
	if err != nil {
		return nil, err
	}
	if len(r.Defects) > 0 {
		return nil, fmt.Errorf("%w: %d objects that this cluster needs are missing or corrupt, such as %v. %s", ErrRefused,
			len(r.Defects), r.Defects[0], advice)
	}
	if unowned { // so no other cluster collects garbage
		return func(format.BackupID) bool { return true }, nil
	}
	at := slices.Index(lineage(image.Tiers.Backup, listed), true)
	if at < 0 {
		return nil, fmt.Errorf("%w: the bucket has no backup of this cluster any more, so its owner may delete this cluster's "+
			"objects at any time. %s", ErrRefused, advice)
	}
	protector, err := Protector(ctx, c.Store, listed, listed[at]) // a read-only restore may have begun from any claim
	if errors.Is(err, ErrRefused) {
		err = fmt.Errorf("%w. Stop that cluster, check the objects with `streambus bucket verify`, and pass --force", err)
	}
	return func(id format.BackupID) bool { return id == protector }, err
}
