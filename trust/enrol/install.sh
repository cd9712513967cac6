#!/bin/sh
# Installs the binary of a node on this machine, and enrols the machine:
# install.sh NODE FLAG..., with the flags of `redflag agent enrol` and REDFLAG_TOKEN.
# It runs in a temporary directory with the file ca, whose hash the caller has checked.
# Saved enrolment commands call it in this way, so that never changes.
# RELEASE has the hashes of the operator's own binaries, as words ARCHITECTURE=SHA256.
set -eu
node=$1
shift
binary=/usr/local/bin/redflag
work=$PWD
trap 'cd "$work" && rm -f ca install.sh answer && cd / && rmdir "$work"' EXIT

fail() {
  printf 'redflag: %s\n  next: %s\n' "$1" "$2" >&2
  exit 1
}

# get PATH OPTION... requests a path. Other users can read arguments, so the token is not one.
get() {
  path=$1
  shift
  curl --config - --cacert ca --capath . --connect-to "::$node" --connect-timeout 30 \
    --speed-limit 100 --speed-time 60 "$@" "https://node.redflag.internal/v1/enrol/$path" <<END
header = "Authorization: Bearer $REDFLAG_TOKEN"
END
}

# field NAME prints a field of the node's answer.
field() { sed -n 's/.*"'"$1"'":"\([^"]*\)".*/\1/p' answer; }

# Raspberry Pi OS runs a 32-bit system on a 64-bit kernel. BusyBox has no getconf.
has_32_bits() { test "$(getconf LONG_BIT 2>/dev/null)" = 32; }

architecture() {
  case $(uname -m) in
    x86_64) echo amd64 ;;
    aarch64) if has_32_bits; then echo arm; else echo arm64; fi ;;
    armv*) echo arm ;;
    i?86) echo 386 ;;
    *) uname -m ;;
  esac
}

# A gzip file that lacks its last bytes unpacks to the whole binary, but with an error.
complete() { test -f "$part" && { $unpack <"$part" 2>/dev/null || echo cut; } | sha256sum | grep -q "^$sum "; }

# compare stops unless the node offers the binary that the operator has.
compare() {
  case " ${RELEASE:-} " in
    "  ") ;; # the command has warned
    *" $(architecture)="*)
      own=" $RELEASE"
      own=${own#*" $(architecture)="}
      test "$sum" = "${own%% *}" || fail "the node's binary differs from your copy of the release" \
        "install the same package on the node and on your computer, restart the node, and get a new enrolment command: redflag token create"
      ;;
    *) printf 'warning: %s\n  next: %s\n' "this command has no SHA-256 for $(architecture), so it trusts the node" \
      "for further machines, use redflag token create --release DIR" >&2 ;;
  esac
}

# append adds the rest of a path to a file, and fails if curl does. AppArmor may let curl write only to
# temporary directories and to pipes.
append() {
  : >>"$2"
  rm -f answer
  { get "$1" --fail --progress-bar --continue-at $(($(wc -c <"$2"))) && : >answer; } | cat >>"$2" && test -e answer
}

# download continues where an earlier attempt has stopped: on a thin link it can take an hour.
download() {
  from=binaries/linux-$(architecture)
  status=$(get "$from/sha256" --silent --show-error --output answer --write-out '%{http_code}')
  if test "$status" != 200; then
    hint=$(field hint)
    fail "$(field message)" "${hint:-get a new enrolment command: redflag token create}"
  fi
  sum=$(cat answer)
  compare
  new=$binary.$sum.part
  part=$new unpack=cat
  if command -v gzip >/dev/null; then
    from=$from/gzip part=$binary.$sum.gz.part unpack='gzip -dc'
  fi
  (umask 022 && mkdir -p "${binary%/*}")
  echo "Fetching $binary from $node." >&2
  tries=0
  until complete || append "$from" "$part"; do
    tries=$((tries + 1))
    test $tries -lt 10 || fail "the download has failed $tries times" "paste the command again to continue it"
    sleep $tries
  done
  complete || { rm -f "$part"; fail "the download is damaged" "paste the command again"; }
  if test "$part" != "$new" && ! $unpack <"$part" >"$new"; then
    rm -f "$new"
    fail "the download cannot be unpacked" "make room in ${binary%/*}, and paste the command again"
  fi
  chmod 755 "$new"
  sync "$new" 2>/dev/null || sync
  mv "$new" "$binary"
  rm -f "$binary".*.part
}

# On Red Hat's systems, sudo does not look in /usr/local/bin. "redflag agent uninstall" removes the link.
link_for_sudo() {
  test "$binary" = /usr/local/bin/redflag && command -v sudo >/dev/null || return 0
  sudo -n sh -c 'command -v redflag' </dev/null >/dev/null 2>&1 || ln -s "$binary" /usr/bin/redflag 2>/dev/null ||
    printf 'warning: %s\n  next: %s\n' "sudo may not find redflag" "type: sudo $binary" >&2
}

test "$(uname -s)" = Linux || fail "this command is for Linux" "install the release for $(uname -s)"
test "$(id -u)" = 0 || fail "only root can install the agent" "put sudo in front of sh, as in: ssh MACHINE sudo sh < enrol.sh"
case $(uname -m) in
  armv[3-6]*) # somebody may have built the program for it
    PATH=$PATH:${binary%/*} redflag version >/dev/null 2>&1 ||
      fail "RedFlag needs an ARMv7 processor or newer, and this machine has $(uname -m)" "use a newer board, such as a Raspberry Pi 2 or Zero 2"
    ;;
esac
if installed=$(command -v redflag || command -v $binary); then
  binary=$installed
  "$binary" agent enrol --help | grep -q 'agent enrol ' ||
    fail "$binary is an earlier version" "upgrade or remove it, and paste the command again"
  case " $* " in
    *" --no-auto-updates "*)
      "$binary" agent enrol --help | grep -q no-auto-updates ||
        fail "$binary is too old for --no-auto-updates" "upgrade it, or leave that flag out of the command"
      ;;
  esac
else
  download
fi
link_for_sudo
"$binary" agent enrol "$@"
