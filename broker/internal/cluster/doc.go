// Package cluster makes a broker a member of a cluster. It opens the metadata quorum, connects the three parts below,
// and routes the calls of other brokers to them.
//
//	lifecycle   what every broker does: bootstrap, register, report ISR changes, shut down
//	controller  what the quorum's leader does: fence brokers, elect leaders, choose voters
//	peers       how both reach other brokers
//
// lifecycle and controller do not import each other. A broker calls the controller through peers even when it is the
// controller itself.
package cluster
