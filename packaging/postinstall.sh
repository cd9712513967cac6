#!/bin/sh
# Restarts the agent, which may run, as its new version when the package is upgraded. It
# does not wait for that: the agent may be what upgrades the package. A node is left
# alone: nodes are restarted one after the other. REDFLAG_PACKAGES=yes in the environment
# makes apt and dnf fetch packages through the agent.
set -e
if test "$REDFLAG_PACKAGES" = yes && test -z "$DPKG_ROOT"; then
  redflag agent packages enable || true
fi
case "$1" in
  configure) test -n "$2" || exit 0 ;; # the version before, on Debian
  2) ;;                                # the number of versions, on systems with rpm
  *) exit 0 ;;
esac
if test -z "$DPKG_ROOT" && command -v systemctl >/dev/null && test -d /run/systemd/system; then
  systemctl daemon-reload || true
  systemctl --no-block try-restart redflag-agent.service || true
fi
exit 0
