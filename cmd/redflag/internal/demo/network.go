package demo

import (
	"net"
	"os/exec"
)

// host is where a process runs. The zero value is this machine itself, on loopback.
type host struct {
	ip  string
	run func(name string, args ...string) *exec.Cmd
}

var loopback = host{ip: "127.0.0.1"}

// listenOnLoopback opens a free port on the loopback interface.
func listenOnLoopback() (net.Listener, error) {
	return net.Listen("tcp", "127.0.0.1:0") //nolint:noctx // it does not wait
}

// command returns a command that runs on the host.
func (h host) command(name string, args ...string) *exec.Cmd {
	if h.run == nil {
		return exec.Command(name, args...) //nolint:noctx // Stop interrupts it, or kills it
	}
	return h.run(name, args...)
}
