package notify

import (
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
)

var hostName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]{0,252}$`)

// ownName returns the name of this computer, or "" if it has none of its own.
func ownName() string {
	name, _ := os.Hostname() // it is empty after an error
	first, _, _ := strings.Cut(name, ".")
	if !hostName.MatchString(name) || first == "localhost" {
		return ""
	}
	return name
}

// greetingName returns the name with which this computer greets a mail server. from is its end of the connection.
func greetingName(from net.Addr) string {
	hosts, _ := os.ReadFile("/etc/hosts") // not every system has one
	if name := qualified(ownName(), string(hosts)); name != "" {
		return name
	}
	own, _ := netip.ParseAddrPort(from.String())
	ip := own.Addr().Unmap().WithZone("")
	if ip.Is6() {
		return "[IPv6:" + ip.String() + "]"
	}
	return "[" + ip.String() + "]"
}

// qualified adds its domain to the name of a host, if the text of /etc/hosts has one.
func qualified(name, hosts string) string {
	if name == "" || strings.Contains(name, ".") {
		return name
	}
	hasDomain := func(other string) bool { return strings.HasPrefix(other, name+".") && hostName.MatchString(other) }
	for line := range strings.Lines(hosts) {
		entry, _, _ := strings.Cut(line, "#")
		names := strings.Fields(entry)
		if i := slices.IndexFunc(names, hasDomain); i > 0 {
			return names[i]
		}
	}
	return name
}
