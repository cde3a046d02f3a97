// Package cluster is a broker's part in a cluster: it founds one or joins it, says that it is there, has the metadata agreed on, and controls the
// others while it leads the quorum.
//
// It decides nothing that control does, and does not know what the others are asked for by clients.
//
//	cluster.go         Cluster: its parts put together, and what brokers need of the controller
//	peers.go           the other brokers, and how this one asks them, and the controller, wherever it is
//	wires.go           messages of the quorum on their way, and who is at the other end
//	forward.go         client requests that another broker handles; package peer/rpc defines all messages between brokers
//	answer.go          what this broker answers them
//	found.go           who founds a cluster, when all begin with empty disks
//	presence.go        this broker as the controller knows it: registered, ready, replaced
//	departure.go       others do what this broker does: when it goes down, when its copies are damaged, and (hang.go) when its disk hangs
//	exhaustion.go      a broker that is out of disk space or file descriptors, and the controller's record of it
//	lookout.go         what is said of other brokers: who is waited for, whose clock is off
//	doubts.go          who may have ended, a moment before the controller says so
//	probes.go          whether a broker is there now, for who cannot wait until that is noticed
//	proposals.go       who is in sync, as this broker wants it for what it leads
//	controller.go      the loop of the broker that leads the quorum
//	desk.go            what it answers the others
//	administration.go  what administrators ask of it
//	spread.go          they are answered when the other brokers have followed
//	handover.go        planned changes of leaders
//
// # From a start to the first client
//
//	quorum ─▶ Register: fenced, with a new epoch ─▶ own metadata holds that ─▶ partitions take their roles ─▶ doors open ─▶ Ready: may lead
//
// Roles come only from metadata that holds the broker's own registration: what it led before is somebody else's by then.
package cluster
