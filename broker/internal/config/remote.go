package config

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
)

const (
	remoteURL    = "remote.storage.url"
	remoteEnable = "remote.log.storage.system.enable"

	// RemoteDir is the directory in the data directory that serves as the bucket if there is no remote.storage.url.
	RemoteDir = "remote"

	tieringOff = "tiered storage is off (remote.storage.url)"
)

// remoteDefs are the broker's settings for tiered storage.
var remoteDefs = []Def{
	{Name: remoteURL, Nullable: true, Check: checkRemoteURL, Own: true, Importance: High,
		Doc: "Enables tiered storage and backups, and names their bucket: s3://BUCKET/PREFIX, optionally with ?region=REGION, &endpoint=https://HOST for another service than Amazon S3, &style=path or virtual, and &sse=s3 or &sse=kms&kms-key=KEY for server-side encryption; or a directory that all brokers share. It must be the same on all brokers, and no other cluster may use it."},
	{Name: remoteEnable, Kind: Bool, Default: "false", TieredDefault: "true",
		Doc: "Enables tiered storage. remote.storage.url implies it. Without a URL, the bucket is the directory remote in the data directory, which suits trials but is no backup."},
	{Name: "remote.storage.credentials", Default: "env", Check: oneOf("env", "file", "role"), Own: true, Tiered: true,
		Doc: "The source of the credentials for S3. env: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN. file: the profile AWS_PROFILE in AWS_SHARED_CREDENTIALS_FILE or ~/.aws/credentials, reloaded every minute. role: the web identity, container or instance role. Only role contacts the cloud's metadata service."},
	{Name: "remote.upload.interval.ms", Kind: Long, Default: "300000", Lo: 1, Hi: maxMillis, Dynamic: true, Own: true, Tiered: true,
		Doc: "A leader uploads a partition's new records after this time, or as soon as 64 MiB are pending. A restore loses the records of about this interval plus remote.backup.interval.ms. Each upload costs at least two PUT requests."},
	{Name: "remote.backup.interval.ms", Kind: Long, Default: "60000", Lo: 10, Hi: 3_600_000, Dynamic: true, Own: true, Tiered: true,
		Importance: Low,
		Doc:        "How often the controller writes a backup: the cluster's metadata, which references the uploaded records. It collects garbage after every 60 backups."},
	{Name: "remote.backup.retention.ms", Kind: Long, Default: "86400000", Lo: 1, Hi: maxMillis, Dynamic: true, Own: true, Tiered: true,
		Doc: "How long backups are kept, and so how far back `streambus restore --at` reaches. Deleted records and topics stay in the bucket for this long. The newest backup is always kept."},
	{Name: "remote.restore.brokers", Kind: Int, Default: "0", Lo: 0, Hi: maxInt32, Dynamic: true, Own: true, Tiered: true, Importance: Low,
		Doc: "Set for all brokers by `streambus restore`, to the size of the old cluster. Once that many brokers are up and all topics have their replication factors back, the controller balances the replicas and deletes the setting. Until then, min.insync.replicas also applies to partitions that have yet to regain that many replicas. Delete it to stay with a smaller cluster."},
	{Name: "log.local.retention.bytes", Kind: Long, Default: "-2", Lo: -2, Hi: maxInt64, Dynamic: true, Tiered: true,
		Doc: "The size limit of a tiered partition's local log. -2 means retention.bytes, and -1 no limit. Default for local.retention.bytes of topics."},
	{Name: "log.local.retention.ms", Kind: Long, Default: "-2", TieredDefault: "86400000", Lo: -2, Hi: maxInt64, Dynamic: true, Tiered: true,
		Doc: "How long an uploaded segment stays on the local disk. -2 means retention.ms, and -1 no limit. Default for local.retention.ms of topics."},
	{Name: "remote.list.offsets.request.timeout.ms", Kind: Long, Default: "30000", Lo: 1, Hi: maxInt64, Dynamic: true, Tiered: true,
		Doc: "How long a ListOffsets request without a timeout of its own waits for the bucket."},
	{Name: "remote.log.manager.copier.thread.pool.size", Kind: Int, Default: "10", Lo: 1, Hi: maxInt32, Dynamic: true, Tiered: true,
		Doc: "The maximum number of concurrent uploads from this broker."},
	{Name: "remote.log.manager.copy.max.bytes.per.second", Kind: Long, Default: "9223372036854775807", Lo: 1, Hi: maxInt64,
		Dynamic: true, Tiered: true,
		Doc: "The maximum rate at which this broker uploads to the bucket."},
	{Name: "remote.log.manager.fetch.max.bytes.per.second", Kind: Long, Default: "9223372036854775807", Lo: 1, Hi: maxInt64,
		Dynamic: true, Tiered: true,
		Doc: "The maximum rate at which this broker downloads from the bucket."},
	{Name: "remote.log.reader.threads", Kind: Int, Default: "10", TieredDefault: "32", Lo: 1, Hi: maxInt32, Dynamic: true, Tiered: true,
		Doc: "The maximum number of concurrent downloads to this broker."},
}

// maxMillis is the longest time.Duration.
const maxMillis = maxInt64 / int64(time.Millisecond)

func checkRemoteURL(v Value) string {
	if _, err := bucket.Parse(v.Raw); err != nil {
		return err.Error()
	}
	return ""
}

// under returns the definition that applies when tiered storage is on or off.
func (d *Def) under(tiered bool) *Def {
	switch {
	case tiered && d.TieredDefault != "":
		on := *d
		on.Default = d.TieredDefault
		return &on
	case !tiered && d.Tiered:
		off := *d
		off.NoEffect = tieringOff
		return &off
	}
	return d
}

// remote applies the defaults of tiered storage, or reports its settings as unused.
func (l *loader) remote() {
	c := l.cfg
	url, enable := c.Value(remoteURL), c.Value(remoteEnable)
	c.tiered = url.Raw != "" || enable.On
	switch {
	case url.Raw != "" && enable.Source != Default && !enable.On:
		l.errorf("%s = false (%s) contradicts %s (%s); remove one of them", remoteEnable, enable.Source, remoteURL, url.Source)
	case url.Raw == "" && enable.On:
		c.Warnings = append(c.Warnings, fmt.Sprintf("%s (%s) without %s keeps the bucket in the data directory, "+
			"which is no backup and frees no disk space", remoteEnable, enable.Source, remoteURL))
	}
	for i := range own {
		switch d, v := own[i].under(c.tiered), c.Value(own[i].Name); {
		case d == &own[i]:
		case v.Source == Default:
			c.values[d.Name], _ = d.parse(d.Default, Default)
		case d.NoEffect != "" && !strings.EqualFold(v.Raw, d.Default):
			c.Unused = append(c.Unused, Unused{d.Name, d.NoEffect, v.Source})
		}
	}
}

// Bucket returns where the bucket is and how to authenticate. ok is false if tiered storage is off.
func (c *Config) Bucket() (at bucket.Location, credentials bucket.Credentials, ok bool) {
	at.Dir = filepath.Join(c.DataDir(), RemoteDir)
	if raw := c.Value(remoteURL).Raw; raw != "" {
		at, _ = bucket.Parse(raw)
	}
	return at, bucket.Credentials(c.Value("remote.storage.credentials").Raw), c.tiered
}

// Remote holds the broker's dynamic settings for tiered storage.
type Remote struct {
	Enabled                                      bool
	UploadInterval, ListOffsetsTimeout           time.Duration
	BackupInterval, BackupRetention              time.Duration
	Uploads, Downloads                           int   // concurrent requests
	UploadBytesPerSecond, DownloadBytesPerSecond int64 // math.MaxInt64 means no limit
}

// Remote returns the settings for tiered storage.
func (v *View) Remote() Remote {
	ms := func(name string) time.Duration { return Millis(v.Long(name)) }
	return Remote{
		Enabled:                v.static.tiered,
		UploadInterval:         ms("remote.upload.interval.ms"),
		ListOffsetsTimeout:     ms("remote.list.offsets.request.timeout.ms"),
		BackupInterval:         ms("remote.backup.interval.ms"),
		BackupRetention:        ms("remote.backup.retention.ms"),
		Uploads:                v.Int("remote.log.manager.copier.thread.pool.size"),
		Downloads:              v.Int("remote.log.reader.threads"),
		UploadBytesPerSecond:   v.Long("remote.log.manager.copy.max.bytes.per.second"),
		DownloadBytesPerSecond: v.Long("remote.log.manager.fetch.max.bytes.per.second"),
	}
}

// RemoteTopic holds a topic's settings for tiered storage.
type RemoteTopic struct {
	Enabled         bool // remote.storage.enable, on a broker with tiered storage
	CopyDisabled    bool
	DeleteOnDisable bool
	// local.retention.*, capped by retention.*; -1 means no limit
	LocalRetentionMs, LocalRetentionBytes int64
}

// RemoteTopic returns the settings for tiered storage of a topic whose overrides are set.
func (v *View) RemoteTopic(set map[string]string) RemoteTopic {
	local := func(localKey, totalKey string) int64 {
		n, total := v.Topic(set, localKey).Num, max(v.Topic(set, totalKey).Num, -1)
		if n < 0 || total >= 0 && total < n {
			return total
		}
		return n
	}
	return RemoteTopic{
		Enabled:             v.static.tiered && v.Topic(set, "remote.storage.enable").On,
		CopyDisabled:        v.Topic(set, "remote.log.copy.disable").On,
		DeleteOnDisable:     v.Topic(set, "remote.log.delete.on.disable").On,
		LocalRetentionMs:    local("local.retention.ms", "retention.ms"),
		LocalRetentionBytes: local("local.retention.bytes", "retention.bytes"),
	}
}

// CheckLocalRetention validates a change of a topic's overrides as Kafka does, and returns "" if it is valid. Unlike Kafka
// it lets the total retention fall below the local one, which is how an operator frees a full disk.
func (v *View) CheckLocalRetention(old, next map[string]string) (problem string) {
	const copyKey = "remote.log.copy.disable"
	remote := v.RemoteTopic(next)
	for _, key := range []string{"retention.ms", "retention.bytes"} {
		localKey := "local." + key
		local, total := v.Topic(next, localKey).Num, v.Topic(next, key).Num
		switch changed := next[localKey] != old[localKey]; {
		case !remote.Enabled || next[localKey] == "" || local < 0:
		case changed && total >= 0 && local > total:
			return fmt.Sprintf("%s = %d is above %s = %d, which limits both tiers together", localKey, local, key, total)
		case remote.CopyDisabled && (changed || next[copyKey] != old[copyKey]) && (total < 0 || local < total):
			return fmt.Sprintf("with %s = true new records stay local for the whole %s, so %s = %d cannot apply; set it to -2",
				copyKey, key, localKey, local)
		}
	}
	return ""
}
