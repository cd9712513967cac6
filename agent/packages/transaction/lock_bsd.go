//go:build unix && !linux

package transaction

import "golang.org/x/sys/unix"

const setOwnLock = unix.F_SETLK
