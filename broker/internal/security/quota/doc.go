// Package quota computes throttle times for client quotas: produce and fetch bytes, request time, controller mutations
// and connection rate.
//
// It does not throttle by itself. Package api asks it, tells the client (throttle_time_ms), and mutes the connection
// for that long. Package meta stores the quotas, and entity.go validates them. The caller supplies the time.
//
// # Precedence
//
// For each kind of quota, the first entity in this list that has one applies (KIP-55, KIP-546). The entity's parts
// determine who shares a bucket: all clients of a user share a user quota, and all users of a client ID share a client
// ID quota.
//
//	user and client ID │ user, default client ID │ user │ default user, client ID │ default user, default client ID │
//	default user │ client ID │ default client ID
//
// A connection counts against its address's quota, or else the default one.
//
// # Buckets
//
// A quota of r per second is a token bucket with rate r and a burst of quota.window.num windows. Usage may take the
// balance below zero, and the client is throttled until it is zero again. So in any period t, a throttled client uses
// at most the burst, plus t times r, plus one request.
//
// # Invariants
//
//	Q1  If no quota of a kind is set, recording takes no lock and does not allocate. It also does not allocate for a
//	    client that has a bucket.
//	Q2  Each kind keeps at most maxBuckets buckets, plus overflow buckets. A full bucket is dropped, since a new one is
//	    equivalent. At the cap, clients without a bucket share one overflow bucket per rate.
//	Q3  A debt is dropped only when the quota is removed.
package quota
