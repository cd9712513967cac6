// Package fetch gets every file that an agent needs: payloads, packages of the operating system, and parts of container
// images. It tries the cheapest source first: the machine's own store, a USB stick that the site has imported, a neighbour, a
// delta, a node, and the file's origin. sources.go lists the steps for each kind of file.
//
// A payload is a signed version. It comes from a swarm, and is stored beside the installed versions. A cachedFile is a
// package, a list or a part of an image. It goes to a cache, which the package serves to package managers on a local socket, and
// to the site's other machines. Where it pays off, one machine of a site fetches a delta, and rebuilds the file for all.
//
// [Fetcher] takes a file through its steps, and leaves all state to its parts. Their files are named after them:
//
//   - jobs has a [Job] for each command, which knows the terms of its downloads, their bytes, and why they wait.
//   - usage counts files and bytes for the reports to a node.
//   - downloads knows which files are on their way into the cache, and lets them take turns on the link.
//   - rebuilds decides whether a delta pays off, and lets the rebuilds take turns.
//   - cache stores the cached files, and payloadStore the payloads.
//   - reachability knows which nodes answer, and waits for a lost link.
//   - neighbours asks the site's other machines, and neighbourServer answers them.
//   - elections chooses the machine that gets a file for the whole site.
//   - sticks finds files among those that the site has imported.
//   - deltas gets a cached file as a delta from a node.
//
// The package must never call the executor of commands, and never make a person's package manager wait for a lost link: that
// program can fetch everything by itself.
package fetch
