// Package agent runs on one machine of the mesh. It polls the nearest node for commands,
// carries them out, and reports the results.
//
// Package agent composes the parts below it, and owns their start and shutdown order,
// and the replacement of the agent's own binary. It must never trust a node: a
// node says what to do next, but only signed TUF targets say what may be installed. It
// listens only for swarm peers.
//
// The data directory:
//
//	lock                  locked while an agent runs
//	identity/             key and certificates; the key never leaves the machine
//	root.sha256           hash of the TUF root, pinned at enrolment
//	trust/                the TUF root and the latest metadata
//	clock.json            lower bound of the clock
//	journal.db            commands, and reports that no node has accepted yet
//	last-poll.json        nodes and settings of the last poll
//	logs/                 log lines that no node has accepted yet
//	swarm/                payloads in the swarm's form
//	contents/             payloads rebuilt from a delta, while there is no other copy
//	artifacts/<name>/     versions/<version>/…, the symlink current, and edited/
//	starts                how often an updated agent has started since its last poll
//	prove.json            the poll by which a new binary is tested
package agent
