package show

// Tell is the former name of Callback.
//
// Deprecated: use Callback.
func (p *Progress) Tell() func(file string, done, total int64) { return p.Callback() }
