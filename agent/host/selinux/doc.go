// Package selinux lets systemd start the programs that the agent installs, on a machine with SELinux. The policies of
// Fedora and Red Hat allow that for files of the type bin_t, but not for ordinary files below /var/lib.
//
// It must never replace a label that an administrator or a container engine has chosen.
package selinux
