package contentstore

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"os"
	"time"

	"redflag/api"
)

// ErrNoResume means that the server ignored a range request and sent the file from its first byte. It is returned
// together with ErrStalled.
var ErrNoResume = errors.New("the server cannot continue a download")

// Opener requests a file from an offset on. It returns an error unless the answer has the status 206, or 200 with the whole file.
type Opener func(ctx context.Context, at int64) (*http.Response, error)

// Receive downloads content over HTTP and adds it to the store. It resumes from the partial file of earlier calls,
// even if they used another server. It returns ErrStalled if the connection breaks, or delivers nothing for the
// duration of patience.
func (s *Store) Receive(ctx context.Context, c api.Content, p *Progress, patience func() time.Duration, open Opener) error {
	path := s.PartOf(c)
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("create content: %w", err)
	}
	part := &partialFile{file: file, sum: sha256.New(), progress: p}
	here, err := io.Copy(part.sum, file)
	part.size = here
	if err == nil && here < c.Size {
		err = part.downloadRest(ctx, c.Size, patience, open)
	}
	err = errors.Join(err, file.Close())
	if err != nil {
		return err
	}
	if part.size == c.Size && hex.EncodeToString(part.sum.Sum(nil)) == c.SHA256 {
		s.SetModified(c.SHA256, part.modified)
		return s.AddFile(path, ItemOf(c))
	}
	if err := os.Remove(path); err != nil {
		return fmt.Errorf("discard partial content: %w", err)
	}
	if here > 0 { // the bytes from an earlier call may be the wrong ones, so start again without them
		return s.Receive(ctx, c, p, patience, open)
	}
	return fmt.Errorf("%w: %s", ErrCorrupt, c.SHA256)
}

// restrictedPart is the suffix of the partial file of restricted content. If public and restricted downloads shared
// a partial file, another machine could request the content as public, supply only its end, and receive all of it.
const restrictedPart = ".restricted"

// PartOf returns the path of the partial file in which Receive keeps the bytes of content that have arrived so far.
func (s *Store) PartOf(c api.Content) string {
	if c.Restricted() {
		return s.Partial(c.SHA256 + restrictedPart)
	}
	return s.Partial(c.SHA256)
}

// partialFile is a download in progress: the bytes that have arrived so far, and their hash.
type partialFile struct {
	file     *os.File
	size     int64
	sum      hash.Hash
	modified time.Time // from the server's Last-Modified header
	progress *Progress
}

// downloadRest requests the missing bytes once, and appends them until the file has size bytes or the connection
// breaks.
func (f *partialFile) downloadRest(ctx context.Context, size int64, patience func() time.Duration, open Opener) error {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	resp, err := open(ctx, f.size)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	f.modified, _ = http.ParseTime(resp.Header.Get("Last-Modified"))
	var repeated int64
	if resp.StatusCode == http.StatusOK {
		if resp.ContentLength >= 0 && resp.ContentLength != size {
			return fmt.Errorf("%w: the server has %d bytes instead of %d", ErrCorrupt, resp.ContentLength, size)
		}
		repeated = f.size
	}
	anew := repeated > 0
	moving, watch := WatchStall(ctx, patience)
	defer watch.Stop()
	context.AfterFunc(moving, hangUp)
	f.progress.done.Store(f.size)
	buffer := make([]byte, 32<<10)
	for f.size < size {
		n, broken := resp.Body.Read(buffer[:min(int64(len(buffer)), repeated+size-f.size)])
		watch.Moved()
		skip := min(repeated, int64(n))
		repeated -= skip
		if err := f.append(buffer[skip:n]); err != nil {
			return err
		}
		if broken != nil && anew && f.size < size {
			return fmt.Errorf("%w: %w", ErrStalled, ErrNoResume)
		}
		if broken != nil && f.size < size {
			return fmt.Errorf("%w: the connection broke after %d bytes: %s", ErrStalled, f.size, broken.Error())
		}
	}
	return nil
}

func (f *partialFile) append(b []byte) error {
	if _, err := f.file.Write(b); err != nil {
		return fmt.Errorf("write content: %w", err)
	}
	f.sum.Write(b)
	f.size += int64(len(b))
	f.progress.Add(int64(len(b)))
	return nil
}
