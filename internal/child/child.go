// Package child has the attributes of the broker processes that `streambus broker --nodes` and loadscript start.
package child
