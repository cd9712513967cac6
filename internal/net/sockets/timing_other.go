//go:build !linux

package sockets

import "net"

// TimingOf reports false: only Linux is asked for the timing of a connection.
func TimingOf(net.Conn) (Timing, bool) { return Timing{}, false }
