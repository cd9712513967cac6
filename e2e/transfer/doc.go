// Package transfer tests how a payload reaches an agent: through the swarm, as a delta, or over
// HTTPS.
package transfer
