package versions

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf16"

	"golang.org/x/sys/windows"

	"redflag/internal/base/durable"
)

// filePointer contains the path of the current version's directory. Symlinks need a privilege on
// Windows, and not every file system has junctions. So the agent relies on this file, and the
// junction is for other programs.
const (
	filePointer = "current.txt"
	maxPointer  = 32 << 10
)

// linkFiles are the files that name the current version, in the order of their removal.
var linkFiles = []string{LinkCurrent, filePointer}

// readLink returns a path that ends in the directory of the current version.
func (s *Store) readLink(name string) (string, error) {
	b, err := durable.ReadFile(s.Path(name, filePointer), maxPointer)
	return strings.TrimSpace(string(b)), err
}

// link replaces the junction, and then the pointer file. After a crash between the two, the
// journalled install switches again.
func (s *Store) link(name, folder string) error {
	target, err := filepath.Abs(s.Path(name, dirVersions, folder))
	if err != nil {
		return err
	}
	junction := s.Path(name, LinkCurrent)
	if err := os.Mkdir(junction, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	err = setJunction(junction, target)
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, windows.ERROR_INVALID_FUNCTION) {
		err = os.Remove(junction)
	}
	if err != nil {
		return fmt.Errorf("make junction %s: %w", junction, err)
	}
	if err := s.mark("link made"); err != nil {
		return err
	}
	return durable.WriteFile(s.Path(name, filePointer), []byte(target), 0o644)
}

// setJunction atomically points an empty directory or a junction at target.
func setJunction(dir, target string) error {
	name, err := windows.UTF16PtrFromString(dir)
	if err != nil {
		return err
	}
	h, err := windows.CreateFile(name, windows.GENERIC_WRITE, windows.FILE_SHARE_READ|windows.FILE_SHARE_WRITE|windows.FILE_SHARE_DELETE,
		nil, windows.OPEN_EXISTING, windows.FILE_FLAG_OPEN_REPARSE_POINT|windows.FILE_FLAG_BACKUP_SEMANTICS, 0)
	if err != nil {
		return err
	}
	defer windows.CloseHandle(h) //nolint:errcheck // nothing is buffered
	data := mountPoint(target)
	return windows.DeviceIoControl(h, windows.FSCTL_SET_REPARSE_POINT, &data[0], uint32(len(data)), nil, 0, new(uint32), nil)
}

// mountPoint encodes the REPARSE_DATA_BUFFER of a junction: tag, length, a reserved word, offset
// and length in bytes of the kernel's name for target and of the displayed one, and both names.
func mountPoint(target string) []byte {
	kernel, shown := utf16.Encode([]rune(`\??\`+target+"\x00")), utf16.Encode([]rune(target+"\x00"))
	k, s := uint16(2*len(kernel)), uint16(2*len(shown))
	data := binary.LittleEndian.AppendUint32(nil, windows.IO_REPARSE_TAG_MOUNT_POINT)
	for _, word := range slices.Concat([]uint16{8 + k + s, 0, 0, k - 2, k, s - 2}, kernel, shown) {
		data = binary.LittleEndian.AppendUint16(data, word)
	}
	return data
}
