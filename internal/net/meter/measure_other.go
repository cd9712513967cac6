//go:build !linux

package meter

import "syscall"

func measure(syscall.Conn) (usage, bool) { return usage{}, false }
