// Package control decides for a cluster: who leads a partition, who is in sync, where replicas go, who is alive and who votes. It is pure: each
// decision is a function of the metadata, and gives the changes that carry it out. The broker that leads the quorum asks it, and has the changes
// agreed on.
//
// It does not know how brokers are heard of, what a leader knows of its followers (partition), nor what is written down how (meta).
//
//	partitions.go  one partition: who may lead it, and what happens to it when a broker goes or comes
//	brokers.go     a broker registers, is ready, goes silent, wants to leave, is forgotten
//	alter.go       leaders propose who is in sync
//	move.go        partitions move to other brokers; leaders are elected at somebody's word
//	surrender.go   a broker gives up damaged copies, to make them anew, or cannot open them
//	survive.go     a broker goes on without all others
//	place.go       where the replicas of new partitions go
//	alive.go       Alive: when each broker was last heard of
//	damper.go      Damper: a flapping broker stays fenced
//	links.go       routing around a cut link between two brokers
//	voters.go      Electorate: the quorum's voters
//
// # Invariants
//
//	C1  Only a broker that has everything that counts may lead: one of the ISR, or, if none of those is there, one that is Eligible. (Unclean
//	    elections, where the topic allows them, are the one exception.)
//	C2  A broker that is fenced or leaving leads nothing, and is in no ISR.
//	C3  The leader is in the ISR. The ISR and Eligible are parts of the replicas, and have no broker in common.
//	C4  Each new leader has a higher epoch, also if it is the same broker: a new life may lack what nobody was promised.
//	    So has a partition that a broker lets go of.
//	C5  Each change of a partition has a higher version. One that was proposed on an older one changes nothing.
package control
