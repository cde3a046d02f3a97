# The installed programs run, the data moves to another disk, the broker outlives journald, and removal keeps the data.
. ./lib.sh
apt install ./streambus_1.2.4_*.deb
systemd-analyze verify --man=no streambus.service

mkdir /root/try
cd /root/try
governor
streambus broker 2>broker.log &
eventually grep 'broker is ready' broker.log
kill $!
wait $!
loadscript run spike.star --duration 10s --rate 20/s --out spike || too_slow
test -s spike/report.html
cd "$work"

mkdir /data
mount LABEL=data /data
: The data directory moves before the first start.
guide move-data
systemctl stop streambus
rm -r /data/streambus /etc/systemd/system/streambus.service.d

: A drop-in names another user.
useradd --system kafka
mkdir /etc/systemd/system/streambus.service.d
printf '[Service]\nUser=kafka\n' >/etc/systemd/system/streambus.service.d/user.conf
systemctl daemon-reload
systemctl start streambus
prints '^kafka$' stat -c %U /var/lib/streambus
streambus topic create orders
produce orders one
rm /etc/systemd/system/streambus.service.d/user.conf

: The data directory moves with records in it.
guide move-data
holds orders one
eventually prints 'broker is ready.*data_dir=/data/streambus' journalctl -u streambus

pid=$(systemctl show -P MainPID streambus)
systemctl stop systemd-journald{.socket,-dev-log.socket,.service}
systemctl start systemd-journald
systemctl reload streambus
streambus topic create logged
produce orders two
test "$(systemctl show -P MainPID streambus)" = "$pid"

dpkg --purge streambus
fails systemctl is-active streambus
test ! -L /usr/bin/governor
test -s /data/streambus/checkpoint

# The name governor stays with a program that has it.
ln -s /opt/other/governor /usr/bin/governor
dpkg --install streambus_1.2.4_*.deb
systemctl start streambus
holds orders 'one two'
dpkg --remove streambus
prints '^/opt/other/governor$' readlink /usr/bin/governor
