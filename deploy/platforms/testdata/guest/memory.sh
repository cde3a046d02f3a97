# The memory limit holds on cgroup v2, which also charges socket buffers, and producers' TCP windows still grow.
. ./lib.sh
echo +memory >/sys/fs/cgroup/cgroup.subtree_control
# This is the default with 16 GiB. That of a small guest would limit the sockets before the broker does.
echo 188000 251000 376000 >/proc/sys/net/ipv4/tcp_mem
export TEST_BIN=$PWD/bin TMPDIR=$PWD
prints '^PASS' ./operations.test -test.v -test.run '^Test(StalledClients|PausedConsumers|FloodOfState|ProducerWindow)'
fails grep -E 'SKIP|charged 0 MiB' "$work/output"
prints '^PASS' env TEST_NIGHTLY=1 ./operations.test -test.v -test.run '^TestDiskStallLoses'
fails grep -E 'SKIP|charged 0 MiB' "$work/output"
