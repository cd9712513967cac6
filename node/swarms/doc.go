// Package swarms is the tracker for the agents that fetch the same payload. It elects
// the WAN fetcher of a region or a site, and serves byte ranges over HTTPS to agents that
// get nothing from the swarm. It must never decide what an agent installs.
package swarms
