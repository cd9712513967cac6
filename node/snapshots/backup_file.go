package snapshots

import (
	"archive/tar"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"filippo.io/age"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/textfile"
)

// A backup is a tar archive, encrypted with age and a passphrase. It holds the snapshot, and files of the
// data directory under their own names.
const snapshotName = "redflag.snapshot"

const sealingKeyFile = "identity/sealing.key"

var (
	// keyFiles are in every backup.
	keyFiles = []string{"identity", "operator.json"}
	// neededKeys are the keyFiles without which a restore on a new host fails. A running node replaces them
	// atomically. The others come and go, such as the next sealing key.
	neededKeys = []string{"identity/key.pem", "identity/cert.pem", "identity/ca.pem", sealingKeyFile, "identity/issuer.sealed"}
	// databases are in every backup too, but cannot be read as files while the node runs.
	databases = []string{"observed.db", "archive/commands.db"}
	// payloadFiles can be left out.
	payloadFiles = []string{"swarm", "mirror", "public-images.json", "binaries"}
)

// packed is a file on its way into a backup.
type packed struct {
	dir      fs.FS
	name     string
	size     int64 // when it was listed
	required bool  // the backup fails if it has vanished
	// records go into its tar header.
	records map[string]string
}

// listFiles returns the regular files at and below names in dir. Those that do not exist are left out.
func listFiles(dir fs.FS, names ...string) (files []packed, err error) {
	for _, name := range names {
		err := fs.WalkDir(dir, name, func(name string, d fs.DirEntry, err error) error {
			var info fs.FileInfo
			if err == nil && d.Type().IsRegular() {
				info, err = d.Info()
			}
			if info != nil {
				files = append(files, packed{dir: dir, name: name, size: info.Size()})
			}
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}

// requiredFiles returns files that the backup itself has written to dir.
func requiredFiles(dir fs.FS, names []string) (files []packed, err error) {
	for _, name := range names {
		info, err := fs.Stat(dir, name)
		if err != nil {
			return nil, fmt.Errorf("read a temporary file of the backup: %w", err)
		}
		files = append(files, packed{dir: dir, name: name, size: info.Size(), required: true})
	}
	return files, nil
}

// requireKeys marks the neededKeys among files as required, and fails if one is not there.
func requireKeys(files []packed) error {
	for _, name := range neededKeys {
		i := slices.IndexFunc(files, func(f packed) bool { return f.name == name })
		if i < 0 {
			return api.Errorf(api.CodeConflict, "a restore needs %s, which is missing from the data directory or is not a regular file", name).
				WithHint("no backup was written; try again if the node has only just started, otherwise put the file back or make the backup on another node")
		}
		files[i].required = true
	}
	return nil
}

// pack writes an encrypted archive of files.
func pack(w io.Writer, passphrase string, files []packed, count *counter) error {
	to, err := age.NewScryptRecipient(textfile.Passphrase(passphrase))
	if err != nil {
		return api.Errorf(api.CodeInvalid, "the passphrase is empty")
	}
	sealed, err := age.Encrypt(w, to)
	if err != nil {
		return err
	}
	for _, f := range files {
		count.total += f.size
	}
	archive := tar.NewWriter(sealed)
	for _, f := range files {
		if err := packFile(archive, f, count); err != nil {
			return fmt.Errorf("save %s: %w", f.name, err)
		}
	}
	return errors.Join(archive.Close(), sealed.Close())
}

func packFile(archive *tar.Writer, f packed, count *counter) error {
	in, err := f.dir.Open(f.name)
	if errors.Is(err, fs.ErrNotExist) {
		if f.required {
			return fmt.Errorf("a restore needs this file, but it was deleted during the backup: %w", err)
		}
		return nil // the node has deleted it in the meantime
	}
	if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // it was only read
	info, err := in.Stat()
	if err != nil {
		return err
	}
	if err := archive.WriteHeader(&tar.Header{Name: f.name, Size: info.Size(), Mode: 0o600, ModTime: info.ModTime(), PAXRecords: f.records}); err != nil {
		return err
	}
	_, err = io.CopyN(archive, io.TeeReader(in, count), info.Size())
	return err
}

// counter reports the bytes that are written to it, and fails once the caller has given up.
type counter struct {
	done, total int64
	progress    func(done, total int64)
	stopped     func() error
}

// unlessStopped returns err, unless the caller's giving up has caused it.
func (c *counter) unlessStopped(err error) error { return cmp.Or(c.stopped(), err) }

func (c *counter) Write(b []byte) (int, error) {
	c.done += int64(len(b))
	c.progress(min(c.done, c.total), c.total)
	return len(b), c.stopped()
}

// sink takes one file of a backup.
type sink func(name string, content io.Reader) error

// into returns the sink that writes files below dir.
func into(dir string) sink {
	return func(name string, content io.Reader) error {
		return extractFile(content, filepath.Join(dir, filepath.FromSlash(name)))
	}
}

// unpack passes each file of a backup to take.
func unpack(file, passphrase string, take sink, count *counter) error {
	f, err := os.Open(file)
	if err != nil {
		return api.Errorf(api.CodeInvalid, "cannot read the backup: %v", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	var keys []age.Identity
	for _, form := range textfile.Passphrases(passphrase) {
		key, _ := age.NewScryptIdentity(form) // only an empty one fails
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return api.Errorf(api.CodeInvalid, "the passphrase is empty")
	}
	count.total = info.Size()
	plain, err := age.Decrypt(io.TeeReader(f, count), keys...)
	if _, wrong := errors.AsType[*age.NoIdentityMatchError](err); wrong {
		return api.Errorf(api.CodeInvalid, "the passphrase does not open %s", file).WithHint("nothing was changed; use the one that the backup was made with")
	}
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%s is not a backup", file).WithHint("nothing was changed; a snapshot is restored with: redflag snapshot restore")
	}
	err = extract(plain, take, info.Size())
	if _, disk := errors.AsType[*fs.PathError](err); err != nil && !disk {
		return count.unlessStopped(api.Errorf(api.CodeInvalid, "%s is not a complete backup: %v", file, err).WithHint("nothing was changed; use another file"))
	}
	return err
}

// extract passes the files of an archive, at most limit bytes, to take.
func extract(r io.Reader, take sink, limit int64) error {
	archive := tar.NewReader(r)
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, r) // only its end proves that the file is whole
			return err
		}
		if err != nil {
			return err
		}
		if h.Typeflag != tar.TypeReg || !belongsInBackup(h.Name) {
			return fmt.Errorf("it has the entry %.80q, which this version does not write", h.Name)
		}
		if limit -= h.Size; limit < 0 {
			return fmt.Errorf("it is cut short, within %.80q", h.Name)
		}
		if err := take(h.Name, archive); err != nil {
			return err
		}
		if text, ok := h.PAXRecords[runtimeRecord]; ok && h.Name == snapshotName {
			if err := take(runtimeName, strings.NewReader(text)); err != nil {
				return err
			}
		}
	}
}

func belongsInBackup(name string) bool {
	known := slices.Concat([]string{snapshotName}, keyFiles, databases, payloadFiles)
	return filepath.IsLocal(name) && name == path.Clean(name) && !strings.Contains(name, `\`) && isBelow(known, name)
}

func isBelow(paths []string, name string) bool {
	return slices.ContainsFunc(paths, func(p string) bool { return name == p || strings.HasPrefix(name, p+"/") })
}

func extractFile(r io.Reader, to string) error {
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	f, err := durable.Create(to, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r)
	return errors.Join(err, f.Sync(), f.Close(), durable.SyncDir(filepath.Dir(to)))
}
