#!/bin/sh
# Restarts the agent and the notifier, which may run, as their new version when the package is upgraded. It
# does not wait for that: the agent may be what upgrades the package. A node is left
# alone: nodes are restarted one after the other. REDFLAG_PACKAGES=yes in the environment
# makes apt and dnf fetch packages through the agent.
set -e

has_systemd() { test -z "$DPKG_ROOT" && command -v systemctl >/dev/null && test -d /run/systemd/system; }

release_of() { sed -n 's/^Comment: RedFlag //p' "$1"; } # see keyring.sh

# Gives apt the keys of this release, if the machine uses the repository and has the keys of an earlier one. The package
# does not own the file that apt reads, because a removal or a downgrade would then take the keys away.
refresh_keys() {
  shipped=$DPKG_ROOT/usr/share/redflag/redflag.asc
  trusted=$DPKG_ROOT/usr/share/keyrings/redflag.asc
  test -s "$shipped" && test -f "$trusted" || return 0
  dpkg --compare-versions "$(release_of "$trusted")" lt "$(release_of "$shipped")" || return 0
  install -m 644 "$shipped" "$trusted.new"
  sync "$trusted.new"
  mv "$trusted.new" "$trusted"
}

if test "$REDFLAG_PACKAGES" = yes && test -z "$DPKG_ROOT"; then
  redflag agent packages enable || true
fi
if test "$1" = configure && test -n "$2"; then
  refresh_keys
fi
# The agent starts again below, so it takes over the updates that preremove.sh has given back.
if has_systemd && grep -qsx redflag-agent.service /etc/redflag/enabled-units; then
  were_off=false
  test ! -f /etc/redflag/updates-were-off || were_off=true
  redflag agent return --no-auto-updates=$were_off || true
fi
rm -f "$DPKG_ROOT/etc/redflag/updates-were-off"
has_systemd || exit 0

# preremove.sh has noted which units it has disabled.
if test -s /etc/redflag/enabled-units; then
  systemctl daemon-reload || true
  while read -r unit; do
    systemctl --no-block enable --now "$unit" || true
  done </etc/redflag/enabled-units
  rm /etc/redflag/enabled-units
  exit 0
fi

case "$1" in
  configure) test -n "$2" || exit 0 ;; # the version before, on Debian
  2) ;;                                # the number of versions, on systems with rpm
  *) exit 0 ;;
esac
systemctl daemon-reload || true
systemctl --no-block try-restart redflag-agent.service || true
systemctl --no-block try-restart redflag-notify.service || true
systemctl --no-block try-restart redflag-standby.service || true
