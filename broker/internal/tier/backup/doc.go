// Package backup writes a cluster's backups to its bucket, decides who owns the bucket, and collects its garbage.
//
// A backup is the metadata image. Its pointers reference manifests, which reference the objects with the records.
//
//	lineage.go     pure: which backups are this cluster's, who owns the bucket, which backups have expired
//	garbage.go     pure: which objects nothing can reference again
//	controller.go  Controller: the backup round, on the active controller
//	collect.go     garbage collection
//	claim.go       taking over a bucket
//	read.go        reading backups and manifests
//	settings.go    the broker settings that a backup carries
//	verify.go      checking a backup's objects
//	retry.go       retries for long jobs
//
// # Ownership
//
// The cluster that wrote the last backup owns the bucket. Any other becomes detached when it sees that backup, which
// takes up to one backup interval. Until then it may still upload, but object names are unique, and the owner collects
// those objects. No conditional write is needed.
//
// # Invariants
//
//	K1  Every backup that garbage collection has kept is restorable. Objects are deleted only by the image of the horizon,
//	    a backup that is certainly this cluster's own, and only after all older and all foreign backups.
//	K2  A detached cluster changes nothing in the bucket, and only a claim ends the detachment.
//	K3  Within a lineage, a backup with a higher number has a later image.
//	K4  A claim stands only if the backup that it continues still exists after the claim is written. The previous owner
//	    checks for claims between deleting backups and deleting objects, so one of the two notices the other.
//	    This assumes that no write of a backup is delayed by the whole retention time. Only a later backup of its
//	    cluster proves that a claim has passed that check.
//	K5  Collection is safe on a deposed controller. What depends on the current image follows a commit by the quorum.
//	K6  A listing may have any order, and proves only what it shows. That something is missing takes a GET.
//
// # Garbage collection
//
// The horizon is the last backup that is older than remote.backup.retention.ms. If it is in the cluster's lineage, and
// the cluster has not claimed the bucket in the last 24 hours, the controller deletes all older and all foreign
// backups. It stops there if the horizon is a retry, which a copy of the cluster could have written under the same
// nonce.
//
// Otherwise it checks that it still owns the bucket. It then deletes the objects that neither the horizon nor any later
// manifest can reference, those of topics that the horizon shows as deleted, and those of unknown topics or future
// leader epochs, which a former owner wrote. For the last kind, a new backup first proves that the controller is
// current.
package backup
