# Recovery after a failed write-back loses nothing, although ext4 in trixie's Linux 6.12 drops rewrites of those pages.
. ./lib.sh
insmod /opt/loop.ko*
prints '^--- PASS' ./proof.test -test.v -test.run '^TestRestartAfterAWriteError$/^ext4$'
fails grep SKIP "$work/output"
