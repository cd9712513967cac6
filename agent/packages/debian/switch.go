package debian

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"redflag/internal/base/durable"
)

// Switch rewrites the machine's own files, after it has copied them to /var/backups/redflag-apt-CODENAME. After an error
// it puts them back. After a power cut each file is either old or new: read the Sources again, and switch the rest.
func (s *Sources) Switch() error {
	var pending []file
	for _, f := range slices.Concat(s.list, s.listParts, s.pins, s.pinParts, s.config, s.configParts) {
		now := textOf(f.path)
		if f.before == f.after || now == f.after {
			continue
		}
		if now != f.before {
			return fmt.Errorf("%s has changed since the upgrade was planned: roll the patch set out again", f.path)
		}
		if err := s.backUp(f); err != nil {
			return fmt.Errorf("keep a copy of %s: %w", f.path, err)
		}
		pending = append(pending, f)
	}
	for i, f := range pending {
		if err := durable.Rewrite(f.path, []byte(f.after)); err != nil {
			return errors.Join(fmt.Errorf("change %s for %s: %w", f.path, s.upgrade.To, err), restore(pending[:i]))
		}
	}
	return nil
}

func (s *Sources) backUp(f file) error {
	sys := s.upgrade.System
	path := sys.Path("var/backups", "redflag-apt-"+s.upgrade.From, strings.TrimPrefix(f.path, sys.Path()))
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return durable.WriteFile(path, []byte(f.before), 0o600) // an address may have a password
}

func restore(files []file) (err error) {
	for _, f := range files {
		err = errors.Join(err, durable.Rewrite(f.path, []byte(f.before)))
	}
	return err
}
