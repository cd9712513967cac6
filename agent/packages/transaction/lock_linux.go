package transaction

import "golang.org/x/sys/unix"

// setOwnLock takes a lock that stays when another goroutine opens and closes the same file.
const setOwnLock = unix.F_OFD_SETLK
