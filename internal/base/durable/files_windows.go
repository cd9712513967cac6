package durable

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/windows"
)

// create creates a file; flag is os.O_EXCL or os.O_TRUNC. A private file gets its access list when it is
// created, so that no other user can open it in between. Other files inherit the list of their directory.
func create(path string, flag int, perm fs.FileMode) (*os.File, error) {
	if perm&0o077 != 0 {
		return os.OpenFile(path, os.O_RDWR|os.O_CREATE|flag, perm)
	}
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return nil, err
	}
	access, err := privateFile()
	if err != nil {
		return nil, err
	}
	how := uint32(windows.CREATE_ALWAYS)
	if flag == os.O_EXCL {
		how = windows.CREATE_NEW
	}
	h, err := windows.CreateFile(name, windows.GENERIC_READ|windows.GENERIC_WRITE, windows.FILE_SHARE_READ|windows.FILE_SHARE_WRITE,
		attributes(access), how, windows.FILE_ATTRIBUTE_NORMAL, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "create", Path: path, Err: err}
	}
	return os.NewFile(uintptr(h), path), nil
}

func open(path string) (f *os.File, err error) {
	err = whileInUse(func() error {
		f, err = os.Open(path)
		return err
	})
	return f, err
}

// rename writes through to the disk, because the directory cannot be synced afterwards.
func rename(from, to string) error {
	source, err := windows.UTF16PtrFromString(from)
	if err != nil {
		return err
	}
	target, err := windows.UTF16PtrFromString(to)
	if err != nil {
		return err
	}
	err = whileInUse(func() error {
		return windows.MoveFileEx(source, target, windows.MOVEFILE_REPLACE_EXISTING|windows.MOVEFILE_WRITE_THROUGH)
	})
	if err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

// whileInUse retries an operation for up to about four seconds while its file is open elsewhere: a
// reader or a virus scanner blocks a rename, and a rename blocks readers.
func whileInUse(op func() error) error {
	for pause := time.Millisecond; ; pause *= 2 {
		err := op()
		inUse := errors.Is(err, windows.ERROR_SHARING_VIOLATION) || errors.Is(err, windows.ERROR_ACCESS_DENIED)
		if !inUse || pause > 3*time.Second {
			return err
		}
		time.Sleep(pause)
	}
}
