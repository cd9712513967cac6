#!/usr/bin/env bash
# Builds what the machines of this package need: image.sh FOLDER. It needs root, mmdebstrap,
# apt-utils, gpg, fdisk, openssh-client, 3 GB, and an apt that knows Debian's two archives.
#
#   disk.raw   Debian 13 with GRUB, Docker, needrestart and unattended-upgrades, which lacks updates
#   www/       a signed package source with these updates, and with the versions before
#   kernel/    the newer kernel with few modules and a ready initramfs, from which tests make packages
#   ssh-key    for root
#
# If the same script has filled the folder today, it does nothing.
. "$(dirname "$0")/common.sh"

installed+=,unattended-upgrades,needrestart,docker.io,docker-cli,docker-compose,apparmor

# publish_with_kernel is publish for packages that include the kernel's metapackage, and adds the kernel itself.
publish_with_kernel() {
  local kernel
  kernel=$(printf '%s\n' "$@" | grep ^linux-image-cloud) || { echo "Debian offers only one kernel today." >&2; exit 1; }
  publish "$@" "$(field "$kernel" Depends)"
}

publish_updates() {
  trust_source trixie
  plan | sed -nE 's/^Inst (\S+) \[(\S+)\] \((\S+) .*/\1=\2 \1=\3/p' >updates
  publish_with_kernel trixie Debian $(cut -d' ' -f1 updates)
  publish_with_kernel trixie-security Debian-Security $(cut -d' ' -f2 updates)
  rm www/pool/trixie/linux-image-[0-9]* # so the new kernel comes whole: an emulated processor would rebuild it for too long
}

# initramfs RELEASE FILE
initramfs() {
  unshare --mount sh -ec 'mount -t proc proc root/proc; TMPDIR=/tmp chroot root mkinitramfs -o /tmp/initrd "$0"' "$1"
  install -m 644 root/tmp/initrd "$2"
  rm root/tmp/initrd
}

use_suites "$main trixie" "$security trixie-security"
bootstrap_outdated linux-image-cloud-amd64 libc6 libssl3t64 systemd openssh-server sudo
publish_updates
small_kernel www/pool/trixie-security/linux-image-[0-9]*
systemctl --quiet --root root disable docker.service containerd.service # docker.socket starts them
write_disk
finish
