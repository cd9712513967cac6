//go:build !linux

package ratelimit

import (
	"net"

	"redflag/api"
)

// window leaves the receive buffer to the kernel.
type window struct{}

func (*window) follow(net.Conn, api.Rate, int64) {}
