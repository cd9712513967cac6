#!/bin/sh -e
# pi.sh ROOT COMMAND [RELEASE] plays Raspberry Pi OS for the machine in the folder ROOT: its initramfs-tools, the scripts
# of its package raspi-firmware, and the firmware of a Pi 4.
cd "$1"
release=$3
flavour=${release##*-rpi-}
case $flavour in v8) suffix=8 ;; 2712) suffix=_2712 ;; esac

newest() { ls boot | sed -n "s/^$1-\(.*-rpi-$flavour\)$/\1/p" | sort -V | tail -n 1; }

initramfs() {
  echo "initramfs $release" >"boot/initrd.img-$release"
  [ "$(newest initrd.img)" != "$release" ] || cp "boot/initrd.img-$release" boot/firmware/initramfs$suffix
}

# Only the newest kernel of a flavour is copied. With the file "full", the partition takes half of it.
configure() {
  initramfs
  [ "$(newest vmlinuz)" = "$release" ] || return 0
  cp "usr/lib/linux-image-$release"/broadcom/*.dtb boot/firmware
  cp -r "usr/lib/linux-image-$release/overlays" boot/firmware
  cp "boot/vmlinuz-$release" boot/firmware/kernel$suffix.img
  if [ -e ../full ]; then
    truncate --size 9 boot/firmware/kernel$suffix.img
    exit 1
  fi
}

# The copies stay while the flavour has another kernel.
remove() {
  rm -f "boot/initrd.img-$release"
  [ -n "$(newest vmlinuz)" ] || rm boot/firmware/kernel$suffix.img boot/firmware/initramfs$suffix
}

# load sets release to the kernel that a boot would start now, and notes in the file "harm" if that lacks its modules.
load() {
  image=$(sed -n s/^kernel=//p boot/firmware/config.txt)
  release=$(cut -d' ' -f2 "boot/firmware/${image:-kernel8.img}")
  [ -e "lib/modules/$release/kernel/wifi.ko" ] || echo "$release has no modules" >>../harm
}

case $2 in
  configure) configure ;;
  remove) remove && load ;;
  update-initramfs) flavour=v8 suffix=8 && release=$(newest vmlinuz) && initramfs ;;
  boot)
    load
    echo "$release" | tee -a ../boots >proc/sys/kernel/osrelease
    wc -l <../boots >../boot_id
    ;;
esac
