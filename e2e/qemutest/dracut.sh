#!/usr/bin/env bash
# Builds machines whose initramfs comes from dracut: dracut.sh FOLDER. It needs the same as image.sh, qemu-img, and 8 GB.
#
#   disk.raw     Debian 13 with GRUB and the older kernel
#   encrypted/   the same with a root file system in LUKS, which opens with the text in the file passphrase
#   kernel/      as for image.sh
#   ssh-key      for root
. "$(dirname "$0")/common.sh"

installed=${installed/initramfs-tools/dracut},cryptsetup-bin,systemd-cryptsetup,dmsetup

# dracut_into RELEASE FILE OPTION...
dracut_into() {
  unshare --mount sh -ec 'mount -t proc proc root/proc; mount --rbind /dev root/dev
    TMPDIR=/tmp chroot root dracut --quiet --no-hostonly --compress "zstd -1" "$@" /tmp/initrd "$0"' "$1" "${@:3}"
  install -m 644 root/tmp/initrd "$2"
  rm root/tmp/initrd
}

# initramfs RELEASE FILE leaves out encryption, with which dracut would have a time limit of its own.
initramfs() { dracut_into "$1" "$2" --omit 'crypt systemd-cryptsetup dm'; }

newer_kernel() {
  local package
  package=$(field linux-image-cloud-amd64 Depends)
  [ "$package" != "linux-image-$running" ] || { echo "Debian offers only one kernel today." >&2; exit 1; }
  debian apt-get -qq download "$package"
  small_kernel "$package"_*.deb
  rm "$package"_*.deb
}

# write_encrypted_disk has qemu-img encrypt, which needs no device mapper.
write_encrypted_disk() {
  mkdir encrypted
  cp -p ssh-key encrypted
  printf 'an example' >encrypted/passphrase
  echo 'root /dev/vda2 none luks' >root/etc/crypttab
  printf '%s\n' '/dev/mapper/root / ext4 errors=remount-ro 0 1' '/dev/vda1 /boot ext4 defaults 0 2' >root/etc/fstab
  dracut_into "$running" "root/boot/initrd.img-$running" --add 'crypt systemd-cryptsetup' --install /etc/crypttab
  begin_disk encrypted/disk.raw '' /dev/mapper/root
  printf '%s\n' 'start=1MiB, size=511MiB, bootable' 'start=512MiB' | sfdisk --quiet --wipe never encrypted/disk.raw
  mke2fs -q -F -t ext4 -d root/boot -E offset=1048576,nodiscard encrypted/disk.raw 511M
  find root/boot -mindepth 1 -delete
  mke2fs -q -F -t ext4 -d root plain 2560M
  qemu-img convert --object secret,id=key,file=encrypted/passphrase -f raw -O luks -o key-secret=key,iter-time=10 plain luks
  rm plain
  dd if=luks of=encrypted/disk.raw bs=1M seek=512 conv=notrunc status=none
  rm luks
}

use_suites "$main trixie" "$security trixie-security"
bootstrap_outdated linux-image-cloud-amd64
running=$(ls root/usr/lib/modules)
newer_kernel
initramfs "$running" "root/boot/initrd.img-$running"
: >root/etc/apt/sources.list
write_disk
write_encrypted_disk
finish
