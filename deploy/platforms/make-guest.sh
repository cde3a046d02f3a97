#!/bin/bash
# Usage: make-guest.sh SUITE DIR
#
# Makes DIR/root.img and DIR/vmlinuz: a minimal Debian with systemd, whose case.service runs the script on the second
# disk. Debian's cloud kernel has NVMe and ext4 built in, so it needs no initrd. The module for loop devices is in /opt.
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
ExecStart=/bin/bash -c 'mount /dev/nvme0n2 /mnt && cd /mnt && bash case.sh 2>&1 | cat; sleep 1'
StandardOutput=tty
END

rm -rf "$dir.new"
mkdir -p "$dir.new"
mkfs.ext4 -q -F -d root "$dir.new/root.img" 6G >/dev/null
cp boot/vmlinuz-* "$dir.new/vmlinuz"
mv -T "$dir.new" "$dir"
