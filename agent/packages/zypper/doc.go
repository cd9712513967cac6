// Package zypper drives the package manager of SUSE and openSUSE. A zypper plugin
// lets zypper fetch packages through the machine's agent.
//
// zypper verifies all files, and fetches missing or corrupt ones itself. This package must
// never change what zypper trusts, nor the owner's configuration of repositories.
package zypper
