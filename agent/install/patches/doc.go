// Package patches installs patch sets (approved lists of OS updates), and rolls them back. It is an installer for the engine of
// package install, which decides the order of the steps and journals them.
//
// It owns what a machine remembers about patch sets: the versions to return to, the trial boot of a new kernel, the reboots that
// are owed, and the services that a set has broken. It must never decide whether a set may be installed, and must never change
// the name or the form of a stored file: a rollback reads what an earlier agent has written.
package patches
