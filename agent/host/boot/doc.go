// Package boot makes GRUB boot a new kernel once, and the previous one from then on, until the new one is confirmed.
// It also says why a machine would not come back from a restart by itself, and whether the files of a kernel are damaged.
// For a rollback, it gives a Raspberry Pi's firmware the previous kernel, and says whether a loader still needs a kernel.
//
// It owns the directory /boot/grub/redflag, one line in /boot/grub/custom.cfg, and a timer of systemd. GRUB reads
// custom.cfg after its generated menu, so update-grub is not needed, and does not disturb a trial. The package must
// never write grub.cfg, grubenv or /etc/default/grub, and never choose a new kernel that GRUB would not have chosen.
// On a Raspberry Pi it must never write config.txt, or replace a kernel that an administrator has put there.
package boot
