# machine.sh DIR PACKAGE SCRIPT makes the machine of a reader of the manual, and runs SCRIPT on it.
# It is a copy of this system below DIR, in the caller's new namespaces, with the package, and a
# cluster that has the names of the examples.
set -e

# finishes ARG... types a command, and prints a zero byte, its exit code and its errors.
finishes() {
  local code=0
  test "$1" != publish || test -e "$2" || provide "$2"
  timeout --kill-after 1 "${limit:-60}" redflag "$@" <<<yes >/dev/null 2>/tmp/errors || code=$?
  case ${limit:+running}$code in running124 | running137) code=0 ;; esac
  printf '\0exit %d\n%s\n' $code "$(tail -n 5 /tmp/errors)"
}

# starts is finishes for a command that may keep running.
starts() { limit=1 finishes "$@"; }

# provide FILE makes a payload of the kind that its name suggests.
provide() {
  case $1 in
    *.bin) echo payload >"$1" ;;
    *.tar) tar -C /tmp/scripts -cf "$1" . ;;
    ./redflag) cp /bin/true "$1" ;;
    ./redflag_*.deb) cp /tmp/redflag.deb "$1" ;;
  esac
}

prepare() {
  dpkg --path-include='*' --install /tmp/redflag.deb
  cd
  echo 127.0.0.1 localhost {eu1,us1,ap1}.example.org >/etc/hosts
  rm -f /etc/resolv.conf
  echo "hosts: files" >/etc/nsswitch.conf
  export REDFLAG_CREDENTIAL=/tmp/eu1/operator.json REDFLAG_PLAIN_KEYS=true
  redflag node --id eu1 --region eu-west --data-dir /tmp/eu1 --mesh-listen 127.0.0.1:17420 --api-listen 127.0.0.1:17421 2>/dev/null &
  until redflag keys init; do sleep 0.2; done
  redflag settings set poll.idle=1s poll.pending=200ms
  REDFLAG_TOKEN=$(redflag token create --seats 9 --label site=berlin,ring=canary,role=kiosk --quiet)
  export REDFLAG_TOKEN
  for id in kiosk-1 kiosk-17; do
    redflag agent --id $id --region eu-west --data-dir /tmp/$id --node 127.0.0.1:17420 2>/dev/null &
    until redflag agents show $id; do sleep 0.1; done
  done
  mkdir /tmp/scripts backup
  echo '#!/bin/sh' | tee /tmp/scripts/{install,run}
  chmod +x /tmp/scripts/*
  provide app-1.4.0.bin
  redflag publish app-1.4.0.bin --name app --version 1.4.0
  redflag rollout create app --version 1.4.0 --to all
  ROLLOUT=$(redflag rollout list | awk '/ install / { print $1; exit }')
}

ip link set lo up
mount -t tmpfs none "$1"
mkdir "$1"/{up,work,root}
root=$1/root
mount -t overlay none -o "lowerdir=/,upperdir=$1/up,workdir=$1/work" "$root"
mount -t proc none "$root/proc"
for dir in dev run tmp home var/lib; do mount -t tmpfs none "$root/$dir"; done
cp -a /dev/{null,zero,urandom} "$root/dev"
mkdir -p "$root$HOME" "$root"/var/lib/dpkg/{info,updates}
touch "$root/var/lib/dpkg/status"
rm -rf "$root/etc/redflag"
cp "$2" "$root/tmp/redflag.deb"
cp -r ../../examples "$root$HOME"
export -f prepare provide starts finishes
exec chroot "$root" bash -ec "prepare; $3"
