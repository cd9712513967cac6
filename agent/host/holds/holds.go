// Package holds lets a machine say "not now": an application with a lock file, an administrator with a
// command, and the owner's programs that run before and after each change.
//
// It must never take an order from a node: all that it reads belongs to the machine.
package holds

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/text"
)

const (
	dirHolds = "holds"
	dirHooks = "hooks"
	// fileAdministrator is the hold of "redflag agent hold", in dirHolds.
	fileAdministrator = "administrator.json"
	maxAdministrator  = 4 << 10
	// maxReason is the length of a reason, and maxName that of a holder's name, in bytes.
	maxReason = 200
	maxName   = 64
)

// Hold is somebody's wish that the machine does not change now.
type Hold struct {
	By     string    `json:"by"`
	Reason string    `json:"reason,omitempty"`
	Since  time.Time `json:"since,omitzero"` // a lock does not tell
	Until  time.Time `json:"until,omitzero"`
}

// String describes the hold in one line, such as "till.lock since 2026-12-24 09:00 UTC: a sale".
func (h Hold) String() string {
	const stamp = "2006-01-02 15:04 MST"
	s := text.Head(h.By, maxName)
	if !h.Since.IsZero() {
		s += " since " + h.Since.UTC().Format(stamp)
	}
	if !h.Until.IsZero() {
		s += " until " + h.Until.UTC().Format(stamp)
	}
	if h.Reason != "" {
		s += ": " + text.Head(h.Reason, maxReason)
	}
	return text.OneLine(s)
}

// Machine has the holds and hooks in an agent's data directory.
type Machine struct{ dataDir string }

// Of returns the holds and hooks in a data directory.
func Of(dataDir string) Machine { return Machine{dataDir} }

// MakeFolders creates the folders for holds and hooks.
func (m Machine) MakeFolders() error {
	return errors.Join(os.MkdirAll(filepath.Join(m.dataDir, dirHolds), 0o755), os.MkdirAll(HooksDir(m.dataDir), 0o755))
}

// Check returns an error unless an agent that respects holds has run on the data directory.
func (m Machine) Check() error {
	if _, err := os.Stat(filepath.Join(m.dataDir, dirHolds)); err != nil {
		return api.Errorf(api.CodeNotFound, "no agent of this version has run on %s: %v", m.dataDir, err).WithHint("give the agent's --data-dir")
	}
	return nil
}

// Hold holds the machine for an administrator. It replaces an earlier hold.
func (m Machine) Hold(d time.Duration, reason string) error {
	now := time.Now()
	hold := Hold{By: "an administrator", Reason: text.Head(reason, maxReason), Since: now, Until: now.Add(d)}
	b, err := json.Marshal(hold)
	if err != nil {
		return err
	}
	return needsRoot(durable.WriteFile(filepath.Join(m.dataDir, dirHolds, fileAdministrator), b, 0o644))
}

// Release ends the administrator's hold, if there is one.
func (m Machine) Release() error {
	if err := os.Remove(filepath.Join(m.dataDir, dirHolds, fileAdministrator)); !errors.Is(err, fs.ErrNotExist) {
		return needsRoot(err)
	}
	return nil
}

func needsRoot(err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return api.Errorf(api.CodeDenied, "%v", err).WithHint("put sudo in front of the command")
	}
	return err
}

// Current returns the holds that are in force. A file that cannot be read counts as one.
func (m Machine) Current() []Hold { return m.look(nil, false) }

// locks are the lock files that this process has locked, by name.
type locks map[string]*os.File

// look returns the holds in the files that are not among taken. With keep it adds the free locks to taken.
func (m Machine) look(taken locks, keep bool) (all []Hold) {
	probing.Lock()
	defer probing.Unlock()
	dir := filepath.Join(m.dataDir, dirHolds)
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return []Hold{unreadable(dirHolds, err)}
	}
	for _, f := range files {
		var hold Hold
		var held bool
		var lock *os.File
		switch path := filepath.Join(dir, f.Name()); {
		case taken[f.Name()] != nil:
			continue
		case f.Name() == fileAdministrator:
			hold, held, err = readAdministrator(path)
		default:
			hold, held, lock, err = readLock(path)
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			all = append(all, unreadable(f.Name(), err))
		case held:
			all = append(all, hold)
		case lock != nil && keep:
			taken[f.Name()] = lock
		case lock != nil:
			dropLock(lock)
		}
	}
	return all
}

func unreadable(name string, err error) Hold {
	return Hold{By: name, Reason: fmt.Sprintf("it cannot be read: %v", err)}
}

func readAdministrator(path string) (hold Hold, held bool, err error) {
	err = durable.ReadJSON(path, maxAdministrator, &hold)
	return hold, time.Now().Before(hold.Until), err
}

// probing is held while this process tries a lock. Otherwise one look could take the other for a holder.
var probing sync.Mutex

// readLock reports whether a program has locked a file, and otherwise returns it locked. The file's first line is
// the reason. Only a regular file counts: through a link, an application could make the agent report the text of any file.
func readLock(path string) (hold Hold, held bool, lock *os.File, err error) {
	hold.By = filepath.Base(path)
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return hold, false, nil, err
	}
	f, held, err := takeLock(path)
	if f == nil || (!held && err == nil) {
		return hold, held, f, err
	}
	defer dropLock(f)
	b, _ := io.ReadAll(io.LimitReader(f, maxReason)) // on Windows the lock may cover the text
	line, _, _ := strings.Cut(string(b), "\n")
	hold.Reason = strings.TrimSpace(line)
	return hold, held, nil, err
}
