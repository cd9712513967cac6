# What the scripts share that build a disk. Reading this file empties and enters the folder $1, or ends the
# script if that has filled the folder today.
set -euo pipefail
stamp="$(date -I) $(cat "$0" "${BASH_SOURCE[0]}" | sha256sum)"
folder=$(realpath -m "${1:?name a folder}")
[ "$(cat "$folder/.stamp" 2>/dev/null)" != "$stamp" ] || exit 0
if [ -e "$folder" ] && [ ! -e "$folder/.stamp" ]; then
  echo "$folder exists, and this script has not made it: name another folder." >&2
  exit 1
fi

installed=systemd-sysv,udev,dbus,linux-image-cloud-amd64,initramfs-tools,zstd,xz-utils,grub-pc,e2fsprogs,iproute2,procps,tzdata
installed+=,sudo,curl,ca-certificates,openssh-server

mirror() { apt-get indextargets --format '$(REPO_URI)' "Label: $1" | sed -n 1p | grep .; }

# use_suites LINE... gives apt these sources in place of this machine's.
use_suites() {
  mkdir -p apt/{lists/partial,none}
  printf 'deb %s main\n' "$@" >apt/sources.list
  debian apt-get -qq update
}

debian() {
  "$1" -o Dir::Etc::SourceList="$folder/apt/sources.list" -o Dir::Etc::SourceParts="$folder/apt/none" \
    -o Dir::State::Lists="$folder/apt/lists" -o Dir::Cache::pkgcache="$folder/apt/cache" -o Dir::State::status=/dev/null \
    -o APT::Sandbox::User=root -o Acquire::IndexTargets::deb::DEP-11::DefaultEnabled=0 "${@:2}"
}

# bootstrap RELEASE installs the packages of $installed in root/, with the preferences in the file pins.
bootstrap() {
  touch pins
  # An initramfs with all drivers would take minutes to make on an emulated processor.
  mkdir -p initramfs-tools/conf.d
  printf 'MODULES=list\nCOMPRESSLEVEL=1\nRESUME=none\n' >initramfs-tools/conf.d/small
  printf 'virtio_pci\nvirtio_blk\n' >initramfs-tools/modules
  # The mounts of mmdebstrap end with the namespace, even if it is killed.
  unshare --mount mmdebstrap --quiet --variant=apt --format=directory --include="$installed" --dpkgopt=force-unsafe-io \
    --setup-hook='cp -r initramfs-tools "$1/etc" && install -D pins "$1/etc/apt/preferences.d/pins"' \
    "$1" root "$folder/apt/sources.list"
  rm -f root/etc/apt/{preferences.d,sources.list.d}/* root/etc/dpkg/dpkg.cfg.d/99mmdebstrap root/etc/resolv.conf
}

# field PACKAGE NAME prints the first word of a field.
field() { debian apt-cache show --no-all-versions "$1" | awk -v name="$2:" '$1 == name && !seen++ { print $2 }'; }

# bootstrap_outdated PACKAGE... installs Debian 13 with the older version of these, and of the packages that are built with them.
bootstrap_outdated() {
  local name source
  for name; do
    source=$(field "$name" Source)
    printf 'Package: src:%s\nPin: version %s\nPin-Priority: 990\n\n' "${source:-$name}" \
      "$(debian apt-cache madison "$name" | awk 'END { print $3 }')"
  done >pins
  bootstrap trixie
}

# plan prints what a full upgrade would do to root/.
plan() {
  debian apt-get -o Dir::State::status="$folder/root/var/lib/dpkg/status" -o APT::Install-Recommends=true \
    -o Dir::State::extended_states="$folder/root/var/lib/apt/extended_states" --simulate dist-upgrade
}

# trust_source RELEASE creates the key of the package source, and makes that source the only one of root/.
trust_source() {
  export GNUPGHOME=$folder/gnupg
  mkdir -m 700 gnupg
  gpg --quiet --batch --passphrase '' --quick-generate-key 'Example archive <archive@example.org>' ed25519 sign never
  gpg --export >root/etc/apt/trusted.gpg.d/example.gpg
  printf 'deb http://deb.example.org %s main\n' "$1" "$1-security" >root/etc/apt/sources.list
}

# publish SUITE LABEL PACKAGE... adds a suite to the package source in www/.
publish() (
  mkdir -p "www/pool/$1"
  cd "www/pool/$1"
  debian apt-get -qq download "${@:3}"
  for file in *%3a*; do [ ! -e "$file" ] || mv "$file" "${file/_*%3a/_}"; done # Debian's names have no epoch
  index "$folder/www" "$1" "$2"
)

# index DIRECTORY SUITE LABEL lists and signs the packages in DIRECTORY/pool/SUITE.
index() (
  cd "$1"
  suite=$2 label=$3
  mkdir -p "dists/$suite/main/binary-amd64"
  apt-ftparchive packages "pool/$suite" >"dists/$suite/main/binary-amd64/Packages"
  xz --keep "dists/$suite/main/binary-amd64/Packages"
  fields=(Origin=Debian "Label=$label" "Suite=$suite" "Codename=$suite" Components=main Architectures=amd64)
  release=$(apt-ftparchive "${fields[@]/#/-oAPT::FTPArchive::Release::}" release "dists/$suite")
  gpg --quiet --clearsign <<<"$release" >"dists/$suite/InRelease"
)

# small_kernel PACKAGE fills kernel/, which spares an emulated processor the minutes that the real package takes.
# It needs the function initramfs RELEASE FILE.
small_kernel() {
  local release modules module
  dpkg-deb --extract "$1" unpacked
  release=$(ls unpacked/usr/lib/modules)
  modules=usr/lib/modules/$release
  mv "unpacked/$modules" "root/$modules"
  cp unpacked/boot/config-* root/boot
  chroot root depmod "$release"
  mkdir -p kernel/files/boot
  cp -L unpacked/boot/vmlinuz-* kernel/files/boot
  for module in $(chroot root modprobe -S "$release" --show-depends -a virtio_{pci,blk,net} autofs4 binfmt_misc | awk '$1 == "insmod" { print $2 }'); do
    install -D -m 644 "root$module" "kernel/files/usr${module#/usr}"
  done
  cp "root/$modules"/modules.* "kernel/files/$modules"
  initramfs "$release" "kernel/files/boot/initrd.img-$release"
  find "root/$modules" -name 'virtio_blk.*' -delete
  chroot root depmod "$release"
  initramfs "$release" kernel/initrd-without-disk
  rm -r unpacked "root/$modules" "root/boot/config-$release"
}

configure() {
  ssh-keygen -q -t ed25519 -N '' -C test -f ssh-key
  install -D -m 600 ssh-key.pub root/root/.ssh/authorized_keys
  echo '/dev/vda1 / ext4 errors=remount-ro 0 1' >root/etc/fstab
  echo update_initramfs=no >root/etc/initramfs-tools/update-initramfs.conf # a new kernel still gets one
  # qemu passes the name and the address of a machine as its serial number.
  cat >root/etc/systemd/system/identity.service <<'END'
[Unit]
Wants=network.target
Before=network.target
[Service]
Type=oneshot
ExecStart=sh -ec 'read name address </sys/class/dmi/id/product_serial; hostname $$name; echo $$name >/etc/hostname; \
  modprobe -a virtio_pci virtio_net; ip address add $$address dev eth0; ip link set eth0 up'
[Install]
WantedBy=multi-user.target
END
  systemctl --quiet --root root enable identity
  systemctl --quiet --root root mask getty.target e2scrub_reap.service apt-daily{,-upgrade}.timer # or the hour would matter
}

# begin_disk FILE BOOT ROOT does the work of grub-install, which would need a block device. BOOT is the path of /boot on
# the first partition, and ROOT is the device of the root file system. The first update of a kernel replaces the menu.
begin_disk() {
  # Without norandmaps qemu translates each program anew at each start, which takes four times as long.
  local options="console=ttyS0 net.ifnames=0 norandmaps nokaslr mitigations=off cryptomgr.notests no_timer_check" release
  release=$(ls root/boot | sed -n s/^vmlinuz-//p)
  printf '%s\n' GRUB_TIMEOUT=3 GRUB_TERMINAL=serial GRUB_SERIAL_COMMAND=serial GRUB_DISABLE_SUBMENU=y GRUB_DISABLE_RECOVERY=true \
    "GRUB_CMDLINE_LINUX='$options'" >root/etc/default/grub.d/serial.cfg
  mkdir -p root/boot/grub
  cp -r root/usr/lib/grub/i386-pc root/boot/grub
  printf '%s\n' "linux $2/vmlinuz-$release root=$3 ro quiet systemd.show_status=1 $options" "initrd $2/initrd.img-$release" boot \
    >root/boot/grub/grub.cfg
  chroot root grub-mkimage --format i386-pc --prefix "(hd0,msdos1)$2/grub" --output /boot/grub/i386-pc/core.img biosdisk part_msdos ext2
  { head -c 440 root/boot/grub/i386-pc/boot.img; head -c 72 /dev/zero; cat root/boot/grub/i386-pc/core.img; } >"$1"
  truncate --size 8193M "$1"
}

# write_disk turns root/ into disk.raw.
write_disk() {
  configure
  begin_disk disk.raw /boot /dev/vda1
  echo 'start=2048, bootable' | sfdisk --quiet --wipe never disk.raw
  mke2fs -q -F -t ext4 -d root -E offset=1048576,nodiscard disk.raw 8192M
}

# finish removes what only the build has needed.
finish() {
  [ ! -d gnupg ] || gpgconf --kill gpg-agent
  rm -rf --one-file-system root apt gnupg initramfs-tools pins
  echo "$stamp" >.stamp
}

main=$(mirror Debian) && security=$(mirror Debian-Security) ||
  { echo "apt knows no mirror of Debian and of its security updates: run apt-get update." >&2; exit 1; }
echo "Building a Debian image in $folder, which takes some minutes."
rm -rf --one-file-system "$folder"
mkdir -p "$folder"
cd "$folder"
touch .stamp
