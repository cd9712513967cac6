// Package fetch gets every file that an agent needs: payloads, packages of the operating system, and parts of container
// images. It tries the sources in one order, the cheapest first: the machine's own store, a USB stick that the site has
// imported, a neighbour, a delta, a node, and the file's origin. That order is in sources.go.
//
// Each command has a Job, which knows the terms of its downloads, their bytes, and why they wait. Payloads are stored beside
// the installed versions. Packages and images go to a cache, which the package serves to package managers on a local socket,
// and to the site's other machines. Where it pays off, one machine of a site fetches a delta, and rebuilds the file for all.
//
// The package must never call the executor of commands, and never make a person's package manager wait for a lost link: that
// program can fetch everything by itself.
package fetch
