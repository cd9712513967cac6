// Package systemdtest boots machines for tests: copy-on-write views of this Linux system, each with
// the real systemd as its first process, no services and an empty dpkg database.
//
// A machine must never change this system's files, except in the directories that a test shares with it.
package systemdtest
