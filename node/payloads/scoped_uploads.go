package payloads

import (
	"context"
	"os"
	"strings"
	"sync/atomic"

	"redflag/api"
)

// An upload comes before its signature, so an operator with a scope can send one without a signing key. Such uploads get
// only a share of the disk, on which all customers depend.

// scopedUploads counts the uploads of scopes that are under way. It is safe for concurrent use.
type scopedUploads struct{ bytes atomic.Int64 }

// reserve counts an upload, unless that and the waiting ones would take more than half of the room that there is without them.
func (u *scopedUploads) reserve(length, waiting, spare int64) bool {
	underWay := u.bytes.Add(length)
	if waiting+underWay > (waiting+spare)/2 {
		u.release(length)
		return false
	}
	return true
}

func (u *scopedUploads) release(length int64) { u.bytes.Add(-length) }

// reserveForScope admits the upload of an operator with a scope. The caller releases its length afterwards.
func (p *Store) reserveForScope(ctx context.Context, length int64) error {
	if len(p.metadata.Delegations()) == 0 {
		return api.Errorf(api.CodeDenied, "an operator with a scope publishes only with a delegated key").WithHint("an admin creates one with redflag keys delegate")
	}
	waiting := p.waitingBytes()
	free := p.replica.MakeRoom(ctx, waiting+2*length)
	if !p.scoped.reserve(length, waiting, free) {
		return api.Errorf(api.CodeTooLarge, "with this payload, unpublished uploads would take more than half of the node's spare disk").
			WithHint("ask an admin to free space, or try again tomorrow: unpublished uploads are removed after a day")
	}
	return nil
}

// waitingBytes returns the size of the finished uploads that are not published yet.
func (p *Store) waitingBytes() (sum int64) {
	entries, _ := os.ReadDir(p.uploadsDir()) // without the directory, the upload itself fails
	for _, e := range entries {
		info, err := e.Info()
		if err == nil && !strings.HasPrefix(e.Name(), receivingPrefix) {
			sum += info.Size()
		}
	}
	return sum
}
