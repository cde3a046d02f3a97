# prepare-data-dir never starts a broker without its data or on a part of it, and takes no files of others.
. ./lib.sh
test $$ = 1
dir=/var/lib/streambus private=/var/lib/private/streambus dynamic=61500
printf '%s:x:%d:%d::/:/bin/false\n' root 0 0 streambus 901 901 kafka 902 902 >/etc/passwd

prepare() { deploy/prepare-data-dir "$@"; }
refuses() { prints "$1" fails prepare; }
serves() { prints "^${1:-streambus}\$" stat -c %U $dir/checkpoint && test -e $dir/orders-0/segment; }
write_data() { mkdir -p "$1/orders-0" && touch "$1/checkpoint" "$1/orders-0/segment" && chown -R $dynamic "$1"; }
link() { ln -s private/streambus $dir; }

case_rename() {
  write_data $private
  link
  prepare
  serves
  test ! -e $private
}

case_interrupted_before_rename() {
  write_data $private
  prepare
  serves
}

case_interrupted_chown() {
  write_data $dir
  chown streambus $dir/checkpoint
  prepare
  prints '^streambus$' stat -c %U $dir/orders-0/segment
}

case_data_in_a_subdirectory() {
  write_data $private/data
  chown $dynamic $private
  link
  prepare
  prints '^streambus$' stat -c %U $dir/data/checkpoint
}

case_dynamic_user_wrote_nothing() {
  install -d -o $dynamic $private
  link
  prepare
  prints '^streambus directory$' stat -c '%U %F' $dir
}

case_partial_copy() {
  write_data $private
  mkdir $dir
  mount -t tmpfs disk $dir
  refuses 'copy the data'
  cp -a $private/checkpoint $dir
  refuses 'copy the data'
  cp -a $private/. $dir
  mv $private $private.old
  prepare
  serves
}

case_old_copy_remains() {
  write_data $dir
  prepare
  write_data $private
  prints 'both .* hold data' prepare
  prints "^$dynamic\$" stat -c %u $private/checkpoint
}

case_disk_is_not_mounted() {
  write_data /var/lib/disk
  mkdir -p $private
  link
  refuses 'may be missing'
  mount --bind /var/lib/disk $private
  prepare
  serves
  umount $dir $private # as a reboot does
  refuses 'may be missing'
  mount --bind /var/lib/disk $dir
  prepare
  serves
}

case_dangling_link() {
  link
  refuses 'does not exist: mount the disk'
}

case_unreadable_directory() {
  write_data $private
  link
  mkdir /var/lib/bin
  ln -s /bin/false /var/lib/bin/ls
  PATH=/var/lib/bin:$PATH refuses 'cannot read'
}

case_files_of_others() {
  install -d -o kafka /var/lib/disk/kafka
  ln -s disk $dir
  refuses "may not be the broker's"
  prints '^kafka$' stat -c %U /var/lib/disk/kafka
  prints '^root 755$' stat -c '%U %a' /var/lib/disk
  chown streambus: $dir/
  prepare
  prints '^kafka$' stat -c %U /var/lib/disk/kafka
}

case_links_in_the_data_are_not_followed() {
  write_data $dir
  touch /var/lib/other
  ln -s ../other $dir/link
  prepare
  prints '^root$' stat -c %U /var/lib/other
}

case_user_of_a_drop_in() {
  write_data $dir
  prepare kafka
  serves kafka
}

for name in $(compgen -A function case_); do
  mount -t tmpfs -o mode=755 "$name" /var/lib
  $name
done
