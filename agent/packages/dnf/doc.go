// Package dnf lets dnf, the package manager of Fedora and of Red Hat's systems, fetch
// packages and their lists through the machine's agent. Before dnf downloads files, a plugin
// starts RunPlugin, or with dnf 5 an Action, which puts the files into dnf's cache.
//
// dnf verifies all files in its cache, and fetches what is missing or wrong by itself. The
// package must never change what dnf trusts, nor the owner's configuration of repositories.
package dnf
