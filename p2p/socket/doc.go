// Package socket tunes the TCP connections under the swarm's TLS: when the kernel
// wakes a reader, when the link has taken what was written, and when it is lost.
//
// It must never change the bytes of a connection.
package socket
