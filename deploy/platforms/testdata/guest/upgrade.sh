# An upgrade from 1.2.3, whose unit has a dynamic user, keeps the data wherever that version had it.
. ./lib.sh
dir=/var/lib/streambus private=/var/lib/private/streambus

# start_previous starts 1.2.3, and writes a record.
start_previous() {
  dpkg --install streambus_1.2.3_*.deb
  fails grep streambus /etc/passwd
  systemctl start streambus
  streambus topic create orders
  produce orders old
  test -L $dir
  test -s $private/checkpoint
}

# serves_old_data requires that the static user can read and extend it.
serves_old_data() {
  test "$(ps -o uid= -C streambus)" -lt 1000
  test -z "$(find $dir/ ! -user streambus)"
  produce orders new
  holds orders 'new old'
}

reset() {
  systemctl stop streambus
  umount -q $dir $private || true
  rm -rf $dir $private
  userdel streambus
}

: The previous broker runs on after the installation, also through a reload.
start_previous
echo 'auto.create.topics.enable: false' >>/etc/streambus/streambus.yaml
pid=$(systemctl show -P MainPID streambus)
dpkg --install streambus_1.2.4_*.deb
systemctl reload streambus
streambus topic create during
produce during upgrade
test "$(systemctl show -P MainPID streambus)" = "$pid"
guide upgrade-package
serves_old_data
holds during upgrade
test ! -e $private
grep auto.create /etc/streambus/streambus.yaml

: A downgrade, and a second upgrade.
dpkg --install streambus_1.2.3_*.deb
systemctl restart streambus
holds orders 'new old'
systemctl stop streambus
dpkg --install streambus_1.2.4_*.deb

: An empty disk does not hide the data.
rm $dir
mkdir $dir
mount LABEL=data $dir
fails systemctl start streambus
eventually prints "data is in $private" journalctl -u streambus

: The broker serves the copy that the message advises.
cp -a $private/. $dir
mv $private $private.old
systemctl reset-failed
systemctl start streambus
holds orders 'new old'
systemctl stop streambus
find $dir -mindepth 1 -delete
reset

: The previous version could use a disk only below /var/lib/private, where it cannot be renamed.
mkdir $private
mount LABEL=data $private
start_previous
dpkg --install streambus_1.2.4_*.deb
systemctl restart streambus
serves_old_data
systemctl stop streambus
umount $dir # as a reboot does
systemctl start streambus
holds orders 'new old'
