// Package copies has the causes for which a site pays for several copies of a file, with the words that its page and
// its event share, and the ports that the machines of a site must open to each other.
//
// Events store a Cause, so its values must never change.
package copies

import "fmt"

// The ports of an agent. The profiles for firewalls in packaging have them too.
const (
	// SwarmPort is the default TCP port for peers.
	SwarmPort = 7424
	// DiscoveryPort is the UDP port at which agents find each other in the local network.
	DiscoveryPort = 7422
)

// Cause says why the machines of a site have not shared a file.
type Cause string

// The causes.
const (
	Unreachable Cause = "unreachable"
	NotTogether Cause = "not_together"
	Unknown     Cause = "unknown"
)

// Problem returns a sentence without its subject, the site.
func (c Cause) Problem() string {
	const pays = "downloads several copies of the same file, "
	switch c {
	case Unreachable:
		return pays + "because its machines cannot reach each other"
	case NotTogether:
		return pays + "because its machines are not on at the same time"
	default:
		return pays + "although its machines reach each other"
	}
}

// Remedy says what an operator can do.
func (c Cause) Remedy() string {
	switch c {
	case Unreachable:
		return fmt.Sprintf("open %[1]d/tcp (or the port of --swarm-listen) and %[2]d/udp in their firewalls, for example with \"ufw allow %[1]d/tcp; ufw allow %[2]d/udp\", "+
			"and switch off the client isolation of a wireless network", SwarmPort, DiscoveryPort)
	case NotTogether:
		return "leave one machine on that gets the same updates, or give rollouts a --fetch-window in which all are on"
	default:
		return "see why with redflag swarm show ROLLOUT, and check that their disk quotas let them keep a file until the last one has it"
	}
}
