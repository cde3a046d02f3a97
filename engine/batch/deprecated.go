package batch

// Strange is the former name of Foreign.
//
// Deprecated: use Foreign.
func (id ProducerID) Strange() bool { return id.Foreign() }
