package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/windows"
)

// Access lists are written in SDDL. D:P inherits nothing, and OICI passes an entry on to the
// contents of a directory. FA is full access, FRFX is read and execute. SY is the system, BA the
// administrators and BU all users.

// privateFile returns an access list that allows only this user, the system and administrators.
func privateFile() (*windows.SECURITY_DESCRIPTOR, error) {
	user, err := currentUser()
	if err != nil {
		return nil, err
	}
	return windows.SecurityDescriptorFromString("D:P(A;;FA;;;SY)(A;;FA;;;BA)(A;;FA;;;" + user.String() + ")")
}

// folderAccess returns the owner and access list of a directory. The directory of an elevated process
// belongs to the Administrators group, so that an administrator's non-elevated programs cannot change it.
func folderAccess(user *windows.SID, perm fs.FileMode) (*windows.SECURITY_DESCRIPTOR, error) {
	owner, list := "BA", "(A;OICI;FA;;;SY)(A;OICI;FA;;;BA)"
	if !windows.GetCurrentProcessToken().IsElevated() {
		owner = user.String()
		list += "(A;OICI;FA;;;" + owner + ")"
	}
	if perm&0o004 != 0 {
		list += "(A;OICI;FRFX;;;BU)"
	}
	return windows.SecurityDescriptorFromString("O:" + owner + "D:P" + list)
}

// MkdirAll creates a directory that other users cannot change, and can read only if perm says so.
// Its contents inherit these rights. It refuses an existing directory of another user: anyone can create
// directories in ProgramData, and could leave files there for a service to find.
func MkdirAll(dir string, perm fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(filepath.Clean(dir)), perm); err != nil {
		return err
	}
	name, err := windows.UTF16PtrFromString(dir)
	if err != nil {
		return err
	}
	user, err := currentUser()
	if err != nil {
		return err
	}
	access, err := folderAccess(user, perm)
	if err != nil {
		return err
	}
	if err = windows.CreateDirectory(name, attributes(access)); errors.Is(err, fs.ErrExist) {
		err = adopt(dir, user, access)
	}
	if err != nil {
		return &fs.PathError{Op: "set up directory", Path: dir, Err: err}
	}
	return nil
}

// adopt sets the access list of an existing directory, unless the directory already has its own list, which an
// administrator may have customized.
func adopt(dir string, user *windows.SID, access *windows.SECURITY_DESCRIPTOR) error {
	const parts = windows.OWNER_SECURITY_INFORMATION | windows.DACL_SECURITY_INFORMATION
	found, err := windows.GetNamedSecurityInfo(dir, windows.SE_FILE_OBJECT, parts)
	if err != nil {
		return err
	}
	owner, _, err := found.Owner()
	if err != nil {
		return err
	}
	if owner == nil || owner.IsWellKnown(windows.WinWorldSid) {
		return errors.New("it has no owner; use a directory on NTFS")
	}
	if !owner.Equals(user) && !owner.IsWellKnown(windows.WinLocalSystemSid) && !owner.IsWellKnown(windows.WinBuiltinAdministratorsSid) {
		return fmt.Errorf(`it belongs to another user (%s); delete it, or check its contents and run: takeown /a /r /f "%s"`, owner, dir)
	}
	if control, _, err := found.Control(); err != nil || control&windows.SE_DACL_PROTECTED != 0 {
		return err
	}
	if owner, _, err = access.Owner(); err != nil {
		return err
	}
	list, _, err := access.DACL()
	if err != nil {
		return err
	}
	return windows.SetNamedSecurityInfo(dir, windows.SE_FILE_OBJECT, parts|windows.PROTECTED_DACL_SECURITY_INFORMATION, owner, nil, list, nil)
}

func currentUser() (*windows.SID, error) {
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, fmt.Errorf("find the current user: %w", err)
	}
	return user.User.Sid, nil
}

func attributes(access *windows.SECURITY_DESCRIPTOR) *windows.SecurityAttributes {
	return &windows.SecurityAttributes{Length: uint32(unsafe.Sizeof(windows.SecurityAttributes{})), SecurityDescriptor: access}
}

// copyOwner does nothing: on Windows, the access list of a file follows from its mode and its directory.
func copyOwner(*os.File, fs.FileInfo) error { return nil }
