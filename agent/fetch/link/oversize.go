package link

import "time"

// oversizeLife is how long polls mention a layer that was too large for the mirror.
const oversizeLife = 31 * 24 * time.Hour

// oversize is the largest such layer.
type oversize struct {
	Size int64 `json:"size"`
	At   int64 `json:"at"` // in Unix seconds
}

func (o oversize) recent() int64 {
	if time.Since(time.Unix(o.At, 0)) > oversizeLife {
		return 0
	}
	return o.Size
}

// NoteOversize records that a layer has found no room in the mirror, so that no neighbour can copy it.
func (l *Link) NoteOversize(size int64) {
	if l == nil {
		return
	}
	l.settle(func() {
		if size >= l.Oversize.recent() {
			l.Oversize = oversize{size, time.Now().Unix()}
		}
	})
}
