// Package child has the process attributes and ports for brokers that another program starts, such as
// `streambus broker --nodes` or loadscript.
package child
