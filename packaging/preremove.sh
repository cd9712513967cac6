#!/bin/sh
# Stops the services when the package is removed, but not when it is upgraded: the
# agent may be running the upgrade. Keeps the state directories. If dpkg works on
# another root directory, there are no services to stop. Package managers must not depend on
# a program that is gone.
set -e
case "$1" in
  remove|0)
    if test -z "$DPKG_ROOT"; then
      redflag agent packages disable >/dev/null ||
        rm -f /etc/apt/apt.conf.d/95redflag /usr/lib/python3*/*-packages/dnf-plugins/redflag.py
      redflag agent images disable >/dev/null || true # without the agent, engines ask the registries
    fi
    if test -z "$DPKG_ROOT" && command -v systemctl >/dev/null && test -d /run/systemd/system; then
      systemctl disable --now redflag-agent.service redflag-node.service redflag-notify.service redflag-patches.timer || true
    fi
    ;;
esac
exit 0
