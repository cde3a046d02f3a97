#!/bin/bash
# Usage: make-guest.sh SUITE DIR
#
# Makes DIR/root.img and DIR/vmlinuz: a minimal Debian with systemd, whose case.service runs the script on the disk labelled
# case. Debian's cloud kernel has NVMe and ext4 built in, so it needs no initrd. The module for loop devices is in /opt.
set -euo pipefail
suite=$1 dir=$(realpath -m "$2")
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
cd "$work"
chmod 755 .

cat >download-kernel <<'END'
export APT_CONFIG=$MMDEBSTRAP_APT_CONFIG
apt-get -qq -o APT::Sandbox::User=root download $(apt-cache depends "linux-image-cloud-$(dpkg --print-architecture)" | awk '/Depends: linux-image/ {print $2}')
END
TMPDIR=$work mmdebstrap --quiet --variant=apt --include=systemd-sysv,libnss-systemd,sudo,curl,procps,e2fsprogs,kmod \
  --dpkgopt=force-unsafe-io --customize-hook='sh -e download-kernel' "$suite" root
dpkg --fsys-tarfile linux-image-*.deb | tar -x --wildcards './boot/vmlinuz-*' '*/block/loop.ko*'
find . -path ./root -prune -o -name 'loop.ko*' -exec cp {} root/opt ';'

printf '127.0.0.1 localhost guest\n' >root/etc/hosts
echo guest >root/etc/hostname
tr -d - </proc/sys/kernel/random/uuid >root/etc/machine-id
cat >root/etc/systemd/system/case.service <<'END'
[Unit]
SuccessAction=reboot-immediate
FailureAction=reboot-immediate

[Service]
ExecStart=/bin/bash -c 'mount LABEL=case /mnt && cd /mnt && bash case.sh 2>&1 | cat; sleep 1'
StandardOutput=tty
END

rm -rf "$dir.new"
mkdir -p "$dir.new"
truncate -s 6145M "$dir.new/root.img"
mkfs.ext4 -q -F -E offset=1048576 -d root "$dir.new/root.img" 6G >/dev/null
# Without an initrd, only a PARTUUID identifies the root. This MBR has the ID 00000001, and one partition of 6 GiB at 1 MiB.
write_at() { printf %b "$2" | dd of="$dir.new/root.img" bs=1 seek="$1" conv=notrunc status=none; }
write_at 440 '\x01\x00\x00\x00'
write_at 446 '\x00\x00\x00\x00\x83\x00\x00\x00\x00\x08\x00\x00\x00\x00\xc0\x00'
write_at 510 '\x55\xaa'
cp boot/vmlinuz-* "$dir.new/vmlinuz"
mv -T "$dir.new" "$dir"
