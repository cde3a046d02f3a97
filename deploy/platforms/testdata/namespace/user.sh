# Without systemd-sysusers, postinstall.sh creates the user, also if its group exists, and can run again.
. ./lib.sh
test $$ = 1
mkdir path
for program in getent groupadd useradd; do ln -s "$(command -v $program)" path; done
ln -s /bin/true path/ln # /usr/bin is the machine's own
sed -i '/^streambus:/d' /etc/{passwd,shadow,group,gshadow}

for _ in without-group with-group; do
  PATH=$work/path /bin/sh deploy/postinstall.sh configure
  PATH=$work/path /bin/sh deploy/postinstall.sh configure
  prints '^streambus$' id --group --name streambus
  sed -i '/^streambus:/d' /etc/{passwd,shadow}
done
