package format

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// BackupID identifies a backup. Numbers increase; the nonce tells the backups of a cluster from those of its copy.
type BackupID struct {
	Number uint64
	Nonce  uint64
	Time   int64 // in ms
}

const backupTime = "20060102T150405.000Z"

// At returns the time of the backup.
func (id BackupID) At() time.Time { return time.UnixMilli(id.Time).UTC() }

// Name returns the name of the backup's object. Names sort by number, and then by nonce.
func (id BackupID) Name() string {
	return fmt.Sprintf("%s%019d-%016x-%s.meta", BackupsDir, id.Number, id.Nonce, id.At().Format(backupTime))
}

// ParseBackupName is the inverse of BackupID.Name.
func ParseBackupName(name string) (id BackupID, ok bool) {
	number, rest, _ := strings.Cut(strings.TrimSuffix(strings.TrimPrefix(name, BackupsDir), ".meta"), "-")
	nonce, text, _ := strings.Cut(rest, "-")
	at, _ := time.Parse(backupTime, text)
	id.Number, _ = strconv.ParseUint(number, 10, 63)
	id.Nonce, _ = strconv.ParseUint(nonce, 16, 64)
	id.Time = at.UnixMilli()
	return id, id.Name() == name
}

// MaxBackupBytes is the most that a reader should accept for a backup.
const MaxBackupBytes = 1 << 30

// Backup is the content of a backup. It is encoded as one line of JSON, followed by State.
type Backup struct {
	IntervalMs int64 `json:"interval_ms"` // until the next backup is due
	// Defaults and Static are the broker settings that decide what is kept, if they are not at their defaults. They may
	// come from a configuration file, which is lost with the broker. Those in Static cannot be set dynamically.
	Defaults map[string]string `json:"defaults,omitempty"`
	Static   map[string]string `json:"static,omitempty"`
	Origin   *Origin           `json:"origin,omitempty"` // only in the claim of a restore
	Retry    bool              `json:"retry,omitempty"`  // it has the nonce of an earlier attempt
	State    []byte            `json:"-"`                // the encoded metadata image
}

// Origin says which data a restore began with.
type Origin struct {
	Number uint64 `json:"number"`  // of the backup that it restored
	DataMs int64  `json:"data_ms"` // when that data was current
}

type backupHeader struct {
	Backup
	Name     string `json:"name"`
	StateCRC uint32 `json:"state_crc32c"`
}

// Encode returns the bytes of the backup with the given ID.
func (b Backup) Encode(id BackupID) []byte {
	return append(seal(backupHeader{b, id.Name(), checksum(b.State)}), b.State...)
}

// DecodeBackup decodes the backup with the given ID. Its State points into b.
func DecodeBackup(id BackupID, b []byte) (Backup, error) {
	var h backupHeader
	end := bytes.IndexByte(b, '\n') + 1
	if err := unseal(b[:end], &h); err != nil {
		return Backup{}, err
	}
	if h.State = b[end:]; h.Name != id.Name() || checksum(h.State) != h.StateCRC {
		return Backup{}, corrupt("it fails its checksum")
	}
	return h.Backup, nil
}

// Cluster is the content of ClusterName.
type Cluster struct {
	ID string `json:"cluster_id"`
}

// Encode returns the object's bytes.
func (c Cluster) Encode() []byte { return seal(c) }

// DecodeCluster is the inverse of Cluster.Encode.
func DecodeCluster(b []byte) (c Cluster, err error) {
	err = unseal(b, &c)
	return c, err
}
