package client

import (
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/standins"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kfake"
)

func startCluster(t *testing.T, opts ...kfake.Opt) (addresses []string) {
	cluster, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	return cluster.ListenAddrs()
}

func TestCheckAdvertised(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	for cause, advertised := range map[string]string{
		"HTTP response":                 standins.HTTP(t),
		"no response within":            silent.Addr().String(),
		"belongs to the cluster others": startCluster(t, kfake.ClusterID("others"))[0],
	} {
		bootstrap, listen := standins.Misadvertised(t, advertised)
		startCluster(t, kfake.ListenFn(listen))
		err := CheckAdvertised(t.Context(), []string{standins.HTTP(t), bootstrap})
		wrong, ok := errors.AsType[*AdvertisedError](err)
		if !ok || wrong.Bootstrap != bootstrap || wrong.Advertised != advertised || !strings.Contains(err.Error(), cause) {
			t.Errorf("%v; want %s, %s and %q", err, bootstrap, advertised, cause)
		}
	}
}

func TestCheckAdvertisedBlamesNoCorrectAddress(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	if err := CheckAdvertised(t.Context(), startCluster(t, kfake.NumBrokers(3))[:1]); err != nil {
		t.Errorf("a healthy cluster: %v", err)
	}
	for _, bootstrap := range [][]string{{standins.HTTP(t)}, startCluster(t, kfake.EnableSASL()), nil} {
		if err := CheckAdvertised(t.Context(), bootstrap); err == nil || errors.As(err, new(*AdvertisedError)) {
			t.Errorf("%v gives no metadata: %v", bootstrap, err)
		}
	}
}

func TestCheckAdvertisedWithABrokerDown(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	down := standins.HTTP(t)
	up := startCluster(t, kfake.NumBrokers(2), kfake.ListenFn(standins.SecondAt(t, down)))[0]
	if err := CheckAdvertised(t.Context(), []string{down, up}); err != nil {
		t.Errorf("the user has given its address too: %v", err)
	}
	wrong, ok := errors.AsType[*AdvertisedError](CheckAdvertised(t.Context(), []string{up}))
	if !ok || wrong.Advertised != down || !wrong.OthersWork {
		t.Errorf("only the metadata has its address: %+v", wrong)
	}
}
