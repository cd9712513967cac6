//go:build !linux

package mesh

func (*liveConn) cork() {}
