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
	// ErrEdited means that a program has changed the installed file from which a payload was shared.
	ErrEdited = errors.New("the installed file has been changed")

	errNotOpen = errors.New("torrent is not in the store")
	errNoStamp = errors.New("the payload has changed since its pieces were verified, or was never stamped")
)
