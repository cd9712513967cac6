package apt

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"redflag/agent/packages/patchset"
	"redflag/internal/base/durable"
)

// HandOverLists implements packages.Upgrader.
func (m *Manager) HandOverLists(ctx context.Context, of *patchset.Job) error {
	own, err := m.readConfig(ctx)
	if err != nil {
		return err
	}
	machine := own.lists[0]
	partial := filepath.Join(machine, "partial")
	if err := os.MkdirAll(partial, 0o755); err != nil {
		return err
	}
	// By this time, checked knows that the lists are as old as the approval.
	defer os.Chtimes(partial, of.Set.Frozen, of.Set.Frozen) //nolint:errcheck // the copies fail too if it cannot be written
	entries, err := os.ReadDir(filepath.Join(of.Dir, dirLists))
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), "Release") || exists(filepath.Join(machine, e.Name())) {
			continue
		}
		if err := copySource(filepath.Join(of.Dir, dirLists, e.Name()), machine); err != nil {
			return err
		}
	}
	return nil
}

// copySource copies an index and its lists into dir. The index comes last, because it says that the lists are there.
func copySource(index, dir string) error {
	release, err := readRelease(index)
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(filepath.Dir(index))
	if err != nil {
		return err
	}
	for _, e := range entries {
		file := filepath.Join(filepath.Dir(index), e.Name())
		if _, owner := findList(file); owner != index || file == index {
			continue
		}
		if err := copyList(file, dir, release.Date); err != nil {
			return err
		}
	}
	return copyList(index, dir, release.Date)
}

// copyList gives the copy the date of its index, by which apt asks the source for a newer one.
func copyList(file, dir string, date time.Time) error {
	from, err := os.Open(file)
	if err != nil {
		return err
	}
	defer from.Close()
	partial := filepath.Join(dir, "partial", "redflag-list")
	err = durable.WriteSynced(partial, 0o644, func(w io.Writer) error {
		_, err := io.Copy(w, from)
		return err
	})
	if err != nil {
		_ = os.Remove(partial)
		return err
	}
	if err := os.Chmod(partial, 0o644); err != nil { // whatever the agent's umask is
		return err
	}
	if err := os.Chtimes(partial, date, date); err != nil {
		return err
	}
	return durable.Rename(partial, filepath.Join(dir, filepath.Base(file)))
}
