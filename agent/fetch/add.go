package fetch

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"

	"redflag/api"
	"redflag/p2p/contentstore"
)

// Quota returns how many bytes the cache of packages and images may use on the disk.
func (f *Fetcher) Quota() int64 { return f.cfg.Limits.Settings().Bytes(api.SettingAgentMirror) }

// Add stores content from a source outside the mesh. It returns an error if the bytes do not
// match c.
func (f *Fetcher) Add(ctx context.Context, c api.Content, from io.Reader) error {
	release, err := f.store.Reserve(c.SHA256, c.Size)
	if err != nil {
		return err
	}
	defer release()
	return f.addWritten(ctx, c, func(w io.Writer) error { _, err := io.Copy(w, io.LimitReader(from, c.Size+1)); return err })
}

// verifyAndAdd returns a function that reads a file, verifies that it is c, and adds it to the cache. The bytes count as
// progress.
func (f *Fetcher) verifyAndAdd(ctx context.Context, c api.Content, p *contentstore.Progress) func(io.Reader) error {
	return func(r io.Reader) error {
		return f.addWritten(ctx, c, func(w io.Writer) error { _, err := io.Copy(progressWriter{w, p}, r); return err })
	}
}

// addWritten adds the bytes that fill writes to the cache, if they have the size and hash of c. The caller has reserved the
// room.
func (f *Fetcher) addWritten(ctx context.Context, c api.Content, fill func(io.Writer) error) error {
	file, err := f.store.CreatePartial(c.SHA256)
	if err != nil {
		return fmt.Errorf("create content: %w", err)
	}
	sum := sha256.New()
	err = fill(io.MultiWriter(file, sum))
	n, seeking := file.Seek(0, io.SeekCurrent)
	err = errors.Join(err, seeking)
	if err == nil && (n != c.Size || hex.EncodeToString(sum.Sum(nil)) != c.SHA256) {
		err = fmt.Errorf("%w: %s", contentstore.ErrCorrupt, c.SHA256)
	}
	err = errors.Join(err, ctx.Err(), file.Sync(), file.Close())
	if err == nil && !f.Has(c) {
		return f.store.AddFile(file.Name(), contentstore.ItemOf(c))
	}
	return errors.Join(err, os.Remove(file.Name()))
}
