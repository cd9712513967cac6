#!/usr/bin/env bash
# Builds a machine for a release upgrade: bookworm.sh FOLDER. It needs the same as image.sh.
#
#   disk.raw   Debian 12 with GRUB, ssh and nginx, and with all its updates
#   www/       a signed package source with the lists of Debian 12, and the packages of the upgrade to Debian 13
#   later/     what changes in that source for the next patch day: a security update of curl
#   ssh-key    for root
#
# The lists have only the packages of this machine, because an emulated processor reads Debian's own too slowly.
. "$(dirname "$0")/common.sh"

installed+=,nginx

# publish_later gives curl a higher version, because Debian may have no pending update today.
publish_later() {
  dpkg-deb --raw-extract www/pool/trixie-security/curl_*.deb unpacked
  sed -i '/^Version:/s/$/+later1/' unpacked/DEBIAN/control
  mkdir -p later/pool/trixie-security
  dpkg-deb --build unpacked later/pool/trixie-security
  rm -r unpacked
  index later trixie-security Debian-Security
}

use_suites "$main bookworm" "$security bookworm-security"
bootstrap bookworm
echo 'grub-pc grub-pc/install_devices multiselect /dev/vda' | chroot root debconf-set-selections
trust_source bookworm
publish bookworm Debian $(dpkg-query --admindir=root/var/lib/dpkg --show --showformat='${Package}\n')
publish bookworm-security Debian-Security curl
rm -r www/pool/bookworm* # or the node would take the processor for deltas

use_suites "$main trixie" "$security trixie-security"
publish trixie-security Debian-Security curl
publish trixie Debian $(plan | awk '$1 == "Inst" { print $2 }')
publish_later
write_disk
finish
