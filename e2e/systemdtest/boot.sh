# boot.sh DIR NAME SYSTEM SHARED... becomes the first process of a machine whose files are below DIR, and
# begin as a copy of the directory SYSTEM. The variable version2 is true or false, and asks for control groups of version 2.
set -e
mount -t tmpfs -o size=3g,mode=755 none "$1"
cd "$1"
echo "$2" >/proc/sys/kernel/hostname
system=$3
shift 3
mkdir -p up work root dpkg/info dpkg/updates dpkg/triggers
touch dpkg/status dpkg/available
mount -t overlay none -o lowerdir="$system",upperdir=up,workdir=work root
cd root
mount -t proc none proc
test "$system" = / || mount -o bind,ro proc/sys proc/sys # or a newer systemd would change the limits of this kernel
mount --rbind /dev dev
mount -t tmpfs none run
mount -t tmpfs -o mode=1777 none tmp
mount --bind ../dpkg var/lib/dpkg
mount -t tmpfs none sys
mkdir -p sys/fs/cgroup
if ! $version2 && test -d /sys/fs/cgroup/systemd; then
  mount -t tmpfs none sys/fs/cgroup
  mkdir sys/fs/cgroup/systemd
  mount -t cgroup -o none,name=systemd none sys/fs/cgroup/systemd
  mount -o remount,ro sys/fs/cgroup
else
  mount -t cgroup2 none sys/fs/cgroup
fi

rm -rf var/cache/apt/archives/*.deb var/lib/apt/lists/* etc/apt/sources.list etc/apt/sources.list.d/* \
  etc/systemd/system/* usr/lib/systemd/system/*.wants \
  usr/bin/redflag usr/local/bin/redflag etc/redflag var/lib/redflag-* var/lib/private/redflag-* etc/hostname
tr -d - </proc/sys/kernel/random/uuid >etc/machine-id
for target in sysinit basic test; do printf '[Unit]\nAllowIsolate=yes\n' >etc/systemd/system/$target.target; done
mkdir etc/systemd/system/service.d
printf '[Service]\nStandardError=append:/var/log/services.log\n' >etc/systemd/system/service.d/log.conf
for dir; do
  mkdir -p ".$dir"
  mount --bind "$dir" ".$dir"
done
echo mounted
exec env -i container=redflag PATH=/usr/sbin:/usr/bin:/sbin:/bin chroot . /usr/lib/systemd/systemd --system --unit=test.target --log-target=null
