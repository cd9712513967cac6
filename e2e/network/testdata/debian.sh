#!/bin/sh
# Makes a Debian server that lacks a month of real updates, from the Debian sources of this machine.
#
#   debian.sh KERNEL=VERSION NAME=VERSION...
#
# The server has these versions, also of the other packages from their sources, and the newest of all else.
# The script writes into the current directory:
#
#   root/                  the server, without package sources and lists
#   old/, new/             the packages that its updates replace, and those that they install
#   lists/ARCHIVE/SUITE/   the InRelease of each source, and its list of packages as Packages and Packages.xz
set -eu
kernel=$1
shift
apt-get indextargets --format 'deb $(REPO_URI) $(RELEASE) main' 'Origin: Debian' 'Created-By: Packages' | sort -u >sources.list

names=
for package; do
	names="$names ${package%=*}"
	source=$(apt-cache show "$package" | awk '/^(Package|Source):/ { name = $2 } END { print name }')
	version=${package#*=}
	printf 'Package: src:%s\nPin: version *%s\nPin-Priority: 1001\n\n' "$source" "${version#*:}"
done >pins
mmdebstrap --quiet --variant=apt --skip=cleanup/apt/lists --include="$names kmod linux-base xz-utils" \
	--setup-hook='cp pins "$1/etc/apt/preferences"' "$(. /etc/os-release && echo "$VERSION_CODENAME")" root sources.list
rm root/etc/apt/preferences
echo 'Acquire::Languages "none"; APT::Install-Recommends "false";' >root/etc/apt/apt.conf.d/90small
printf '#!/bin/sh\nexit 101\n' >root/usr/sbin/policy-rc.d
chmod +x root/usr/sbin/policy-rc.d

# The sources no longer have the package that named the earlier kernel. An initramfs would only take time.
arch=$(dpkg --print-architecture)
stub() {
	mkdir -p "stub/$1/DEBIAN"
	printf 'Package: %s\nVersion: %s\nArchitecture: %s\nMaintainer: nobody <nobody@example.invalid>\nDescription: a stub\n%s\n' \
		"$1" "$2" "$arch" "$3" >"stub/$1/DEBIAN/control"
	dpkg-deb --build "stub/$1" root/tmp >/dev/null
}
stub "linux-image-$arch" "${kernel#*=}" "Depends: ${kernel%=*}"
stub no-initramfs 1 'Provides: linux-initramfs-tool'
inside() { DEBIAN_FRONTEND=noninteractive chroot root sh -ec "$1" sh "$kernel"; }
inside 'apt-get -qq -o Dpkg::Options::=--force-unsafe-io install "$1" /tmp/*.deb >/dev/null
	rm /tmp/*.deb
	apt-get clean
	apt-get -qq --download-only dist-upgrade
	cd /tmp
	apt-get -qq download "$1" $(apt-get -s dist-upgrade | sed -n "/linux-image/d; s/^Inst \([^ ]*\) \[\([^]]*\)\].*/\1=\2/p")'
mkdir old new
mv root/tmp/*.deb old
mv root/var/cache/apt/archives/*.deb new

inside 'apt-get indextargets --format "\$(REPO_URI) \$(RELEASE) \$(URI) \$(FILENAME)" "Created-By: Packages"' | while read -r archive suite uri file; do
	dir=lists/$(basename "$archive")/$suite
	mkdir -p "$dir"
	cp "root${file%_main_binary-*}_InRelease" "$dir/InRelease"
	/usr/lib/apt/apt-helper -qq -o APT::Sandbox::User=root download-file "$uri.xz" "$PWD/$dir/Packages.xz"
	xz --decompress --keep "$dir/Packages.xz"
done
rm -r root/etc/apt/sources.list* root/var/lib/apt/lists/*
mkdir root/etc/apt/sources.list.d
