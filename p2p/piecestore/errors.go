package piecestore

import (
	"errors"

	"redflag/internal/base/durable"
)

var (
	// ErrDisk means that the store could not be read or written. The cause, such as
	// ENOSPC, is wrapped beside it.
	ErrDisk error = durable.DiskError("piece store failed")
	// ErrNotComplete means that the payload is not, or not wholly, in the store.
	ErrNotComplete = errors.New("payload is not complete")

	errNotOpen = errors.New("torrent is not in the store")
	errNoStamp = errors.New("the payload has changed since its pieces were verified, or was never stamped")
)
