#!/bin/sh
# Stops the services when the package is removed, but not when it is upgraded: the
# agent may be running the upgrade. Keeps the state directories. If dpkg works on
# another root directory, there are no services to stop. Package managers must not depend on
# a program that is gone.
set -e

# Without the agent nothing would confirm a new kernel, so GRUB follows its own default again. See agent/host/boot.
end_trial() {
  grub=$DPKG_ROOT/boot/grub
  test -d "$grub/redflag" || return 0
  echo "RedFlag no longer holds GRUB on the previous kernel. Check GRUB's default before you restart." >&2
  test -n "$DPKG_ROOT" || systemctl stop redflag-trial.timer 2>/dev/null || true
  rm -f "$grub/redflag/trial.cfg" "$DPKG_ROOT/etc/systemd/system/redflag-trial.timer"
  if test -f "$grub/custom.cfg"; then
    sed -i '\|/redflag/trial.cfg|d' "$grub/custom.cfg"
    test -s "$grub/custom.cfg" || rm "$grub/custom.cfg"
  fi
  sync -f "$grub"
  rm -r "$grub/redflag"
}

# If the package is installed again, postinstall.sh enables the units that this notes.
disable_units() {
  set -- redflag-agent.service redflag-node.service redflag-notify.service redflag-standby.service redflag-patches.timer redflag-backup.timer redflag-backup.service
  for unit; do
    test "$(systemctl is-enabled "$unit" 2>/dev/null)" != enabled || echo "$unit" >>/etc/redflag/enabled-units
  done
  systemctl disable --now "$@"
}

updates_are_off() { test -f "$DPKG_ROOT/etc/apt/apt.conf.d/99no-unattended" || test -f "$DPKG_ROOT/etc/redflag/disabled-timers"; }

# Holds the excluded packages, and switches the automatic updates on. If the package is installed again, postinstall.sh undoes that.
give_updates_back() {
  test -z "$DPKG_ROOT" || return 1
  ! updates_are_off || touch /etc/redflag/updates-were-off
  redflag agent leave
}

case "$1" in
  remove|0)
    if test -z "$DPKG_ROOT"; then
      redflag agent packages disable >/dev/null ||
        rm -f /etc/apt/apt.conf.d/95redflag /usr/lib/python3*/*-packages/dnf-plugins/redflag.py \
          /etc/dnf/libdnf5-plugins/actions.d/redflag.actions
      redflag agent images disable >/dev/null || true # without the agent, engines ask the registries
    fi
    if test -z "$DPKG_ROOT" && command -v systemctl >/dev/null && test -d /run/systemd/system; then
      disable_units || true
    fi
    end_trial || true
    if ! give_updates_back && updates_are_off; then
      echo "This machine's automatic updates stay off, so nothing patches it. Hold the packages that must keep their versions." \
        "Then delete /etc/apt/apt.conf.d/99no-unattended, or enable the timers in /etc/redflag/disabled-timers." >&2
    fi
    ;;
esac
exit 0
