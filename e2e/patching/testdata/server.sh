#!/bin/sh
# Makes a Debian server that lacks real updates, from the Debian sources of this machine. The server has the oldest
# version that these offer of its main packages. The script writes into the current directory:
#
#   root/   the server
#   new/    the packages of its pending updates
set -eu
packages='apache2 bind9 ca-certificates cron curl exim4-daemon-light git logrotate nginx openssh-server python3 rsync rsyslog sudo systemd tzdata udev xz-utils'
apt-get indextargets --format 'deb $(REPO_URI) $(RELEASE) main' 'Origin: Debian' 'Created-By: Packages' | sort -u >sources.list

# The packages of one source need each other in the same version. madison lists the oldest version last.
for package in $packages libc6 libpam0g libssl3 libgnutls30 libexpat1 libxml2 perl python3-minimal util-linux; do
	version=$(apt-cache madison "$package" | awk '/Packages$/ { version = $3 } END { print version }')
	test -n "$version" || continue
	source=$(apt-cache show "$package=$version" | awk '/^(Package|Source):/ { name = $2 } END { print name }')
	printf 'Package: src:%s\nPin: version *%s\nPin-Priority: 1001\n\n' "$source" "${version#*:}"
done >pins
release=$(. /etc/os-release && echo "$VERSION_CODENAME")
printf 'Package: *\nPin: release n=%s\nPin-Priority: 900\n' "$release" >>pins

# The mounts of mmdebstrap end with the namespace, even if it is killed.
unshare --mount mmdebstrap --quiet --variant=apt --skip=cleanup/apt/lists --dpkgopt=force-unsafe-io --include="$packages" \
	--setup-hook='cp pins "$1/etc/apt/preferences"' "$release" root sources.list
rm root/etc/apt/preferences
printf '#!/bin/sh\nexit 101\n' >root/usr/sbin/policy-rc.d
chmod +x root/usr/sbin/policy-rc.d
chroot root apt-get -qq --download-only --no-install-recommends dist-upgrade
mkdir new
for deb in root/var/cache/apt/archives/*.deb; do
	mv "$deb" "new/$(basename "$deb" | sed 's/_[0-9]*%3a/_/')"
done
