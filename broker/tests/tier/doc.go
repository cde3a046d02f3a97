// Package tier tests tiered storage, backups and restores, against stores that fail and hang. It has the benchmarks of
// make benchmark-tier.
package tier
