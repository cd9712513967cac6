# grub.sh SYSTEM COMMAND plays GRUB for the machine in the folder SYSTEM. make test-booted has the real one.
set -e
cd "$1"
own=boot/grub/redflag

update_grub() {
  for release in $(ls boot | sed -n s/^vmlinuz-//p | sort -rV); do
    printf 'menuentry Debian --id gnulinux-%s {\n linux /boot/vmlinuz-%s ro\n initrd /boot/initrd.img-%s\n}\n' $release $release $release
  done >boot/grub/grub.cfg
  echo 'source $prefix/custom.cfg' >>boot/grub/grub.cfg
}

# choose prints the menu from the default entry on.
choose() {
  if ! grep -qs trial.cfg boot/grub/custom.cfg || ! test -e $own/trial.cfg; then
    cat boot/grub/grub.cfg
  elif grep -q default=redflag-trial $own/trial.cfg && grep -q =due $own/env; then
    sed -i s/=due/=spent/ $own/env
    sed -n '/id redflag-trial/,$p' $own/trial.cfg
  else
    sed -n '/id redflag-previous/,$p' $own/trial.cfg
  fi
}

# boot notes each kernel in the file "boots". An initramfs with the word "panic" does that.
boot() {
  entry=$(choose | sed '/^}/,$d')
  echo "$entry" | sed -n 's/^ *linux /BOOT_IMAGE=/p' >proc/cmdline
  sed 's/.*vmlinuz-//; s/ .*//' proc/cmdline | tee -a ../boots >proc/sys/kernel/osrelease
  wc -l <../boots >../boot_id
  if grep -q panic ".$(echo "$entry" | sed -n 's/^ *initrd //p')"; then
    if grep -q panic= proc/cmdline; then boot; else echo hangs >>../boots; fi
  fi
}

case $2 in
  add) echo kernel >boot/vmlinuz-$3; echo "$4" >boot/new; mv boot/new boot/initrd.img-$3; update_grub ;;
  remove) rm boot/*-$3; update_grub ;;
  boot) boot ;;
esac
