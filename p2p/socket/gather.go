package socket

import (
	"errors"
	"net"
	"sync"
)

// gatherBuffers holds the buffers of Gather.
var gatherBuffers = sync.Pool{New: func() any { return new([]byte) }}

// Gather calls write, and then sends all that was written to c meanwhile with one system call. TLS would make one call
// for each record of 16 KiB. c is the connection below the result of Wrap, and only one goroutine at a time may gather.
func Gather(c net.Conn, write func() error) error {
	r, ok := c.(*recordConn)
	if !ok {
		return write()
	}
	buf := gatherBuffers.Get().(*[]byte) //nolint:forcetypeassert // the pool holds only this type
	defer gatherBuffers.Put(buf)
	*buf = (*buf)[:0]
	r.writeMu.Lock()
	r.gathered = buf
	r.writeMu.Unlock()

	errWrite := write()

	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	r.gathered = nil
	_, errSend := r.Conn.Write(*buf)
	return errors.Join(errWrite, errSend)
}

// Write implements net.Conn.
func (c *recordConn) Write(p []byte) (int, error) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if c.gathered == nil {
		return c.Conn.Write(p)
	}
	*c.gathered = append(*c.gathered, p...)
	return len(p), nil
}
