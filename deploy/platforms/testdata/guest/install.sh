# The package serves from a disk of its own, on a machine that forbids user namespaces.
. ./lib.sh
echo 0 >/proc/sys/user/max_user_namespaces
mkdir /var/lib/streambus
mount LABEL=data /var/lib/streambus

guide install-package
produce greetings hello
prints '^streambus 700$' stat -c '%U %a' /var/lib/streambus
prints '^streambus' ps -o user:20= -C streambus
eventually prints 'broker is ready.*io="io_uring; direct I/O' journalctl -u streambus

systemctl reload streambus
eventually prints 'nothing to reload' journalctl -u streambus
systemctl restart streambus
holds greetings hello
