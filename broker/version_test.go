package broker_test

import "github.com/twmb/franz-go/pkg/kversion"

// maxProduce pins the Produce version, because later versions need topic IDs, which raw requests lack.
func maxProduce(v int16) *kversion.Versions {
	vs := kversion.Stable()
	vs.SetMaxKeyVersion(0, v)
	return vs
}
