package system

import (
	"net/netip"
	"slices"
	"strings"
)

const socketSuffix = ".socket"

// socket describes a socket among the units of a machine. Only one that starts with the machine is a daemon, because the
// others come and go with a device or a service.
func (is unitProperties) socket(units map[string]unitProperties) Service {
	s := is.service()
	s.Enabled = is.isWantedBy(".target")
	s.Task = s.Task || !s.Enabled
	served := units[is["Triggers"]].service()
	s.OnDemand = served.Running && served.Enabled // an update may have enabled the service in its place
	return s
}

// addSockets completes a service with what the sockets among the units of a machine do for it.
func (s *Service) addSockets(units map[string]unitProperties) {
	if units[s.Name].servesOneConnection(units) { // its client can make it fail
		s.Task = true
		return
	}
	for name := range strings.FieldsSeq(units[s.Name]["TriggeredBy"]) {
		is := units[name]
		if !strings.HasSuffix(name, socketSuffix) || !is.isWantedBy(".target") {
			continue
		}
		s.BySocket = s.BySocket || !s.Enabled
		s.Enabled = true
		if is["ActiveState"] == "active" && listensToNetwork(is["Listen"]) {
			s.NetworkSocket = name
		}
	}
}

// servesOneConnection reports whether a socket has started the service for one client. After a reload of systemd, only the service's
// names show that socket.
func (is unitProperties) servesOneConnection(units map[string]unitProperties) bool {
	sockets := strings.Fields(is["TriggeredBy"])
	for name := range strings.FieldsSeq(is["Id"] + " " + is["Names"]) {
		if template, _, isInstance := strings.Cut(name, "@"); isInstance {
			sockets = append(sockets, template+socketSuffix)
		}
	}
	return slices.ContainsFunc(sockets, func(name string) bool { return units[name]["Accept"] == "yes" })
}

// listensToNetwork reports whether other machines can reach one of a socket's addresses, which are like "[::]:22 (Stream)".
func listensToNetwork(addresses string) bool {
	for word := range strings.FieldsSeq(addresses) {
		if address, err := netip.ParseAddrPort(word); err == nil && !address.Addr().IsLoopback() {
			return true
		}
	}
	return false
}
