#!/bin/sh
# After a purge, a new install enables no unit. See preremove.sh.
set -e
if test "$1" = purge; then
  rm -f "$DPKG_ROOT/etc/redflag/enabled-units" "$DPKG_ROOT/etc/redflag/updates-were-off"
fi
