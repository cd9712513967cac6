package contentstore

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"time"

	"redflag/internal/base/telemetry"
)

// Read opens content. The reader verifies the SHA-256 while the caller reads, and returns
// ErrCorrupt instead of the last bytes if it is wrong: a caller never gets all of a damaged
// file. The content is then removed, so that it is fetched again.
func (s *Store) Read(sum string) (io.ReadCloser, error) {
	item, ok := s.Get(sum)
	if !ok {
		return nil, ErrNotFound
	}
	f, err := s.open(item)
	if err != nil {
		s.log.Warn("content in the package cache is missing on the disk", "sha256", sum, telemetry.KeyError, err)
		return nil, errors.Join(ErrNotFound, s.Remove(sum))
	}
	s.Use(sum)
	return &verifiedReader{ReadCloser: f, item: item, sum: sha256.New(), corrupt: func() {
		s.log.Error("damaged content removed from the package cache", "sha256", sum)
		if err := s.Remove(sum); err != nil {
			s.log.Warn("damaged content not removed", "sha256", sum, telemetry.KeyError, err)
		}
	}}, nil
}

func (s *Store) open(item Item) (io.ReadSeekCloser, error) {
	if item.InfoHash != "" {
		return s.cfg.Swarm.Open(item.InfoHash)
	}
	return os.Open(s.filePath(&item))
}

// Open opens content for random access. It first verifies the SHA-256 of the whole content, unless that was done
// within the last verifiedTTL, so that the caller reads no damaged bytes.
func (s *Store) Open(sum string) (io.ReadSeekCloser, error) {
	item, ok := s.Get(sum)
	if !ok {
		return nil, ErrNotFound
	}
	if time.Since(item.verified) > verifiedTTL {
		if err := s.verifyHash(sum); err != nil {
			return nil, err
		}
	}
	s.Use(sum)
	return s.open(item)
}

// Section is like Open for callers that need an io.ReaderAt. It calls use with the content.
func (s *Store) Section(sum string, use func(*io.SectionReader) error) error {
	f, err := s.Open(sum)
	if err != nil {
		return err
	}
	defer f.Close()
	at, ok := f.(io.ReaderAt)
	size, err := f.Seek(0, io.SeekEnd)
	if !ok || err != nil {
		return errors.Join(fmt.Errorf("content %s is not a file", sum), err)
	}
	return use(io.NewSectionReader(at, 0, size))
}

// Peek opens content without verifying it, and does not count that as a use. The caller closes it.
func (s *Store) Peek(item Item) (io.ReadCloser, error) { return s.open(item) }

// verifiedTTL is how long Open relies on a verification. Clients that read an image lazily
// request many small parts of it.
const verifiedTTL = 10 * time.Minute

// verifiedReader reads content and verifies it.
type verifiedReader struct {
	io.ReadCloser
	item    Item
	sum     hash.Hash
	n       int64 // bytes read
	corrupt func()
	err     error
}

// Read implements io.Reader.
func (r *verifiedReader) Read(p []byte) (int, error) {
	if r.err != nil {
		return 0, r.err
	}
	n, err := r.ReadCloser.Read(p)
	r.sum.Write(p[:n])
	r.n += int64(n)
	ended := errors.Is(err, io.EOF)
	wrongSize := r.n > r.item.Size || (ended && r.n < r.item.Size)
	wrongHash := r.n == r.item.Size && hex.EncodeToString(r.sum.Sum(nil)) != r.item.SHA256
	if wrongSize || wrongHash {
		r.err = fmt.Errorf("%w: %s", ErrCorrupt, r.item.SHA256)
		r.corrupt()
		return 0, r.err
	}
	return n, err
}

// Verify checks the SHA-256 of every complete item, and passes each result to the function each. Damaged items are
// removed.
func (s *Store) Verify(ctx context.Context, each func(Item, error)) error {
	for _, item := range s.Items() {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if s.Ready(item) {
			each(item, s.verifyHash(item.SHA256))
		}
	}
	return nil
}
