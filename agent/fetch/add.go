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

// Quota returns the disk space of the mirror in bytes.
func (m *Mirror) Quota() int64 { return m.cfg.Limits.Settings().Bytes(api.SettingAgentMirror) }

// Add stores content from a source outside the mesh. It returns an error if the bytes do not
// match c.
func (m *Mirror) Add(ctx context.Context, c api.Content, from io.Reader) error {
	release, err := m.store.Reserve(c.SHA256, c.Size)
	if err != nil {
		return err
	}
	defer release()
	return m.add(ctx, c, func(w io.Writer) error { _, err := io.Copy(w, io.LimitReader(from, c.Size+1)); return err })
}

// adding returns a function that adds what it reads as c, and counts that as progress.
func (m *Mirror) adding(ctx context.Context, c api.Content, p *contentstore.Progress) func(io.Reader) error {
	return func(r io.Reader) error {
		return m.add(ctx, c, func(w io.Writer) error { _, err := io.Copy(counted{w, p}, r); return err })
	}
}

// add stores what fill writes if that is c, for which the caller has reserved room.
func (m *Mirror) add(ctx context.Context, c api.Content, fill func(io.Writer) error) error {
	file, err := m.store.CreatePartial(c.SHA256)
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
	if err = errors.Join(err, ctx.Err(), file.Sync(), file.Close()); err == nil && !m.Has(c) {
		return m.store.AddFile(file.Name(), contentstore.ItemOf(c))
	}
	return errors.Join(err, os.Remove(file.Name()))
}
