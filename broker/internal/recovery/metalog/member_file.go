package metalog

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/engine/disk"
)

const (
	// MemberFileName holds a MemberRecord as a line of JSON, and then that line's CRC-32 in hexadecimal.
	MemberFileName = "member"
	// MemberFileInterval is how far the file may lag behind the metadata log while the broker runs.
	MemberFileInterval = time.Second
	maxMemberFileBytes = 1 << 28
)

// MemberRecord is a second copy of what only this broker's metadata log knows. The quorum has all the rest.
type MemberRecord struct {
	Cluster   meta.UUID            `json:"cluster"`
	Directory meta.UUID            `json:"directory"`
	Peers     []string             `json:"peers"`  // inter-broker addresses of the other brokers
	Topics    map[meta.UUID]string `json:"topics"` // meta.Member.Hosted
}

// NewMemberRecord describes a member whose metadata is readable.
func NewMemberRecord(store *meta.Store, hosted immutable.Map[meta.UUID, string]) *MemberRecord {
	r := &MemberRecord{Cluster: store.Image().ClusterID, Directory: store.Member().Directory(), Peers: peerAddresses(store),
		Topics: map[meta.UUID]string{}}
	for id := range hosted.Keys() {
		r.Topics[id] = hosted.Get(id)
	}
	return r
}

func peerAddresses(store *meta.Store) (addresses []string) {
	brokers := store.Image().Registered
	for _, id := range slices.Sorted(maps.Keys(brokers)) {
		if b := brokers[id]; b.Directory != store.Member().Directory() {
			addresses = append(addresses, transport.TargetOf(b).Address)
		}
	}
	return addresses
}

func checksumLine(line []byte) []byte { return fmt.Appendf(nil, "%08x\n", crc32.ChecksumIEEE(line)) }

// ReadMemberFile returns the record of a data directory, or nil if it is missing or corrupt.
func ReadMemberFile(fs disk.FS, dir string) *MemberRecord {
	content, err := disk.ReadFile(fs, path.Join(dir, MemberFileName), maxMemberFileBytes)
	line, sum, _ := bytes.Cut(content, []byte("\n"))
	var r MemberRecord
	if err != nil || !bytes.Equal(sum, checksumLine(line)) || json.Unmarshal(line, &r) != nil {
		return nil
	}
	return &r
}

// WriteMemberFile replaces the record of a data directory durably.
func WriteMemberFile(fs disk.FS, dir string, r *MemberRecord) error {
	line, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return errors.Join(disk.ReplaceFile(fs, path.Join(dir, MemberFileName), line, []byte("\n"), checksumLine(line)), fs.SyncDir(dir))
}

// MemberFile keeps the file up to date. One goroutine at a time may use it.
type MemberFile struct {
	fs    disk.FS
	dir   string
	store *meta.Store

	written *MemberRecord                    // nil until this process has written the file
	hosted  immutable.Map[meta.UUID, string] // as in written
}

// NewMemberFile returns the MemberFile of a data directory.
func NewMemberFile(fs disk.FS, dir string, store *meta.Store) *MemberFile {
	return &MemberFile{fs: fs, dir: dir, store: store}
}

// Update writes the file if its record has changed.
func (f *MemberFile) Update(ctx context.Context) error {
	hosted, err := f.store.Member().Hosted(ctx)
	if err != nil {
		return err
	}
	current := f.written != nil && slices.Equal(f.written.Peers, peerAddresses(f.store))
	for range immutable.Changed(f.hosted, hosted) {
		current = false
		break
	}
	if current {
		return nil
	}
	r := NewMemberRecord(f.store, hosted)
	if err = WriteMemberFile(f.fs, f.dir, r); err == nil {
		f.written, f.hosted = r, hosted
	}
	return err
}
