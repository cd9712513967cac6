//go:build !windows

package lan

import (
	"net"
	"os"
)

// isVPN reports whether a Linux interface belongs to a VPN that looks like Ethernet, such as
// ZeroTier: its broadcasts reach other sites.
func isVPN(i net.Interface) bool {
	_, err := os.Stat("/sys/class/net/" + i.Name + "/tun_flags")
	return err == nil
}
