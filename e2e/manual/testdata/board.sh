# board.sh VERSION [FAULT KERNEL] adds a version of the package "board" to the source of distribution.sh. With most
# faults it needs a new kernel, which is made from the folder KERNEL that qemutest/image.sh has filled.
set -e
version=$1 fault=$2 kernel=$3

# build FOLDER NAME [DEPENDS]
build() {
  printf 'Package: %s\nVersion: %s\nArchitecture: all\nDepends: %s\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n' \
    "$2" "$version" "$3" >"$1/DEBIAN/control"
  dpkg-deb -Znone --build "$1" www/pool
}

build_kernel() {
  cp -r "$kernel/files/." image
  cat >image/DEBIAN/postinst <<'END'
#!/bin/sh -e
update-grub
if rm /run/wait-for-power-cut 2>/dev/null; then
  sync
  echo "The menu has the new kernel." >/dev/console
  sleep infinity
fi
END
  printf '#!/bin/sh\nupdate-grub\n' >image/DEBIAN/postrm
  chmod +x image/DEBIAN/post*
  case $fault in
    damaged) echo damaged >"image/boot/vmlinuz-$release" ;;
    panic) echo damaged | gzip >"image/boot/initrd.img-$release" ;;
    no-root) cp "$kernel/initrd-without-disk" "image/boot/initrd.img-$release" ;;
    no-driver) find image -name 'virtio_net.*' -delete ;;
    emergency)
      mkdir -p image/$units/local-fs.target.requires
      printf '[Unit]\nDefaultDependencies=no\nBefore=local-fs.target\nConditionKernelVersion=%s\n[Service]\nType=oneshot\nExecStart=false\n' \
        "$release" >image/$units/data-disk.service
      ln -s ../data-disk.service image/$units/local-fs.target.requires
      ;;
  esac
  build image "$package"
}

test -d www || sh distribution.sh
rm -rf board image www/pool/*
mkdir -p board/DEBIAN image/DEBIAN
units=usr/lib/systemd/system
case $fault in
  '') build board board ;;
  network)
    mkdir -p board/$units/identity.service.d
    printf '[Service]\nExecStartPost=ip address flush dev eth0\n' >board/$units/identity.service.d/board.conf
    build board board
    ;;
  *)
    release=$(ls "$kernel/files/usr/lib/modules")
    package=linux-image-$release-unsigned # the signed one would need the version that the kernel itself reports
    build_kernel
    build board board "$package"
    ;;
esac
sh distribution.sh
