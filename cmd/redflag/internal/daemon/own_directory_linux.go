package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/spf13/cobra"

	"redflag/cmd/redflag/internal/cli"
)

// unitCommands returns the hidden commands that the units run as root, outside their sandboxes.
func unitCommands() []*cobra.Command { return []*cobra.Command{newOwnDirectory(), newSELinuxRule()} }

// newOwnDirectory does the work of systemd's StateDirectory, for a directory that root may have filled. SELinux lets
// systemd neither move such a directory nor change the owner of files with certain labels, such as those from a home directory.
func newOwnDirectory() *cobra.Command {
	return &cobra.Command{
		Use:     "own-directory USER DIR",
		Short:   "Create the directory of a service, and give it to the service's user",
		Example: "  redflag own-directory redflag-server " + serviceDataDir,
		Args:    cli.ExactArgs("USER", "DIR"),
		Hidden:  true,
		RunE: func(_ *cobra.Command, args []string) error {
			name, dir := args[0], args[1]
			uid, gid, err := idsOf(name)
			if err != nil {
				return err
			}
			if err := ensureServiceDir(dir); err != nil {
				return fmt.Errorf("create %s: %w", dir, err)
			}
			if err := giveDirectory(dir, uid, gid); err != nil {
				return fmt.Errorf("give %s to %s: %w", dir, name, err)
			}
			return nil
		},
	}
}

func idsOf(name string) (uid, gid int, err error) {
	u, err := user.Lookup(name)
	if err != nil {
		return 0, 0, err
	}
	uid, errUser := strconv.Atoi(u.Uid)
	gid, errGroup := strconv.Atoi(u.Gid)
	return uid, gid, errors.Join(errUser, errGroup)
}

// ensureServiceDir makes dir lead to the service's data. Data that DynamicUser has put below private/ stays there,
// because it may be on a disk of its own.
func ensureServiceDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	private := filepath.Join("private", filepath.Base(dir))
	if exists(filepath.Join(filepath.Dir(dir), private)) {
		return os.Symlink(private, dir)
	}
	if target, _ := os.Readlink(dir); target == private { // somebody has deleted only the data
		if err := os.Remove(dir); err != nil {
			return err
		}
	}
	return os.Mkdir(dir, 0o700)
}

// giveDirectory closes dir to other users. If dir has another owner, it changes the owner of everything in it. The
// directory itself comes last, so that the next call completes an interrupted one.
func giveDirectory(dir string, uid, gid int) error {
	root, err := os.OpenRoot(dir) // the service cannot make it follow a link to other files
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	if err := root.Chmod(".", 0o700); err != nil {
		return err
	}
	info, err := root.Stat(".")
	if err != nil {
		return err
	}
	if owner, ok := info.Sys().(*syscall.Stat_t); ok && int(owner.Uid) == uid && int(owner.Gid) == gid {
		return nil
	}
	err = fs.WalkDir(root.FS(), ".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || file == "." {
			return err
		}
		return root.Lchown(file, uid, gid)
	})
	if err != nil {
		return err
	}
	return root.Chown(".", uid, gid)
}
