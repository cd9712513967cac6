package archive

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"redflag/internal/base/durable"
)

// Limits bound what an archive may become. Both must be set.
type Limits struct {
	Bytes int64
	Files int // entries: files, directories and links
}

// Options say how an archive is unpacked.
type Options struct {
	Limits
	// Preserve keeps owners, set-id bits, sticky bits, extended attributes and
	// capabilities. It needs Linux and root.
	Preserve bool
	// Reserved names files in the root of the directory that no entry may be called.
	Reserved []string
}

// Unpack writes the archive at name into dir, which exists and is empty but
// for what Options.Reserved names, and makes all of it durable. It writes a list of
// what it has unpacked to list, for Check. On an error dir holds a part, which must
// not be used.
func Unpack(name, dir string, how Options, list io.Writer) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	u := &unpacker{
		root: root, left: how.Limits, preserve: how.Preserve, list: json.NewEncoder(list),
		seen: map[string]fs.FileMode{".": fs.ModeDir}, folders: map[string]item{},
	}
	for _, r := range how.Reserved {
		u.seen[r] = fs.ModeIrregular
	}
	if err := each(f, u.entry); err != nil {
		return fmt.Errorf("unpack archive: %w", err)
	}
	if err := u.finishFolders(); err != nil {
		return fmt.Errorf("unpack archive: %w", err)
	}
	return u.syncFolders(dir)
}

type unpacker struct {
	root     *os.Root
	left     Limits
	preserve bool
	list     *json.Encoder
	seen     map[string]fs.FileMode // what stands at a path
	folders  map[string]item        // those that have an entry of their own
}

func (u *unpacker) entry(it item) error {
	at, err := place(it, u.seen)
	if err != nil || at == "." {
		return err
	}
	if u.left.Files--; u.left.Files < 0 {
		return fmt.Errorf("%w: too many entries", ErrTooLarge)
	}
	name := filepath.FromSlash(at)
	if err := u.root.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	switch {
	case it.hard:
		target := path.Clean(it.link)
		if err := u.root.Link(filepath.FromSlash(target), name); err != nil {
			return err
		}
		return u.list.Encode(Entry{Path: at, Hard: target})
	case it.mode.IsDir():
		u.folders[at] = it
		return u.root.MkdirAll(name, 0o755)
	case it.mode&fs.ModeSymlink != 0:
		if err := u.root.Symlink(filepath.FromSlash(it.link), name); err != nil {
			return err
		}
		return u.list.Encode(Entry{Path: at, Mode: fs.ModeSymlink, Link: it.link})
	default:
		return u.file(at, it)
	}
}

func (u *unpacker) file(at string, it item) error {
	f, err := u.root.OpenFile(filepath.FromSlash(at), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	sum := sha256.New()
	n, err := io.Copy(io.MultiWriter(f, sum), io.LimitReader(it.body, u.left.Bytes+1))
	if u.left.Bytes -= n; u.left.Bytes < 0 {
		return fmt.Errorf("%w: too many bytes", ErrTooLarge)
	}
	if err != nil {
		return err
	}
	e := Entry{Path: at, Mode: permissions(it.mode, u.preserve) | 0o600, SHA256: hex.EncodeToString(sum.Sum(nil))}
	if err := errors.Join(u.dress(f, it, &e), f.Sync()); err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	return u.list.Encode(e)
}

// finishFolders gives directories their owners and permissions. It comes last, and to the
// inner ones first, so that nobody else can write to a directory while it is filled.
func (u *unpacker) finishFolders() error {
	var names []string
	for at, mode := range u.seen {
		if mode.IsDir() && at != "." {
			names = append(names, at)
		}
	}
	slices.Sort(names)
	for _, at := range slices.Backward(names) {
		it, ok := u.folders[at]
		if !ok {
			it.mode = fs.ModeDir | 0o755
		}
		// Directories stay writable for their owner, or they could not be removed.
		e := Entry{Path: at, Mode: permissions(it.mode, u.preserve) | fs.ModeDir | 0o700}
		if err := u.dressFolder(it, &e); err != nil {
			return err
		}
		if err := u.list.Encode(e); err != nil {
			return err
		}
	}
	return nil
}

func (u *unpacker) dressFolder(it item, e *Entry) error {
	name := filepath.FromSlash(e.Path)
	if !u.preserve {
		return u.root.Chmod(name, e.Mode)
	}
	f, err := u.root.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	return u.dress(f, it, e)
}

// dress gives a file or directory its owner, permissions and attributes, and notes them
// in e. The owner comes first: changing it takes set-id bits and capabilities away.
func (u *unpacker) dress(f *os.File, it item, e *Entry) error {
	if u.preserve && it.known {
		uid, gid, err := it.ids()
		if err != nil {
			return fmt.Errorf("entry %.200q: %w", it.name, err)
		}
		if err := f.Chown(uid, gid); err != nil {
			return err
		}
		e.Owner = &[2]int{uid, gid}
	}
	if err := f.Chmod(e.Mode); err != nil {
		return err
	}
	if !u.preserve {
		return nil
	}
	for name, value := range it.xattrs {
		if !preservedXattr(name) {
			continue
		}
		if err := setXattr(f, name, value); err != nil {
			return fmt.Errorf("entry %.200q: set attribute %.100q: %w", it.name, name, err)
		}
		if e.Xattrs == nil {
			e.Xattrs = map[string][]byte{}
		}
		e.Xattrs[name] = []byte(value)
	}
	return nil
}

func (u *unpacker) syncFolders(dir string) error {
	for at, mode := range u.seen {
		if mode.IsDir() {
			if err := durable.SyncDir(filepath.Join(dir, filepath.FromSlash(at))); err != nil {
				return err
			}
		}
	}
	return nil
}

// place returns where an entry goes, and remembers it with its parents in
// seen. The rules make every link resolve inside: an entry never lies behind a
// link, and a link climbs only at its beginning, from a real directory.
func place(it item, seen map[string]fs.FileMode) (string, error) {
	refuse := func(why string) (string, error) {
		return "", fmt.Errorf("%w: entry %.200q %s", ErrUnsafe, it.name, why)
	}
	at := path.Clean(strings.TrimSuffix(it.name, "/"))
	if !utf8.ValidString(it.name) || len(it.name) > maxLink || strings.ContainsAny(it.name, "\x00\\") ||
		!filepath.IsLocal(filepath.FromSlash(at)) {
		return refuse("has a name that leads outside")
	}
	if at == "." {
		return at, nil
	}
	for dir := path.Dir(at); dir != "."; dir = path.Dir(dir) {
		if m, ok := seen[dir]; ok && !m.IsDir() {
			return refuse("lies behind a file or a link")
		}
	}
	old, taken := seen[at]
	if taken && (!old.IsDir() || !it.mode.IsDir()) {
		return refuse("comes twice, or has a reserved name")
	}
	if it.mode&fs.ModeSymlink != 0 && !inside(path.Dir(at), it.link) {
		return refuse("is a link that leads outside")
	}
	if m, ok := seen[path.Clean(it.link)]; it.hard && (!ok || !m.IsRegular()) {
		return refuse("is a link to no earlier file")
	}
	for dir := path.Dir(at); dir != "."; dir = path.Dir(dir) {
		seen[dir] = fs.ModeDir
	}
	seen[at] = it.mode.Type()
	return at, nil
}

// inside reports whether a link in directory dir leads to something below the
// root, whatever other links it passes.
func inside(dir, target string) bool {
	if target == "" || len(target) > maxLink || strings.ContainsAny(target, "\x00\\") || path.IsAbs(target) {
		return false
	}
	down := false
	for part := range strings.SplitSeq(target, "/") {
		switch {
		case part == "..":
			if down {
				return false
			}
		case part != "" && part != ".":
			down = true
		}
	}
	return filepath.IsLocal(filepath.FromSlash(path.Join(dir, target)))
}
