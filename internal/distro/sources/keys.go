package sources

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/textfile"
)

// Keys are the contents of files with the public keys of package sources.
type Keys [][]byte

// Signer identifies the key that signed an index.
type Signer struct {
	// Key is the fingerprint of the key, or "" if the index is unsigned.
	Key string
	// Name is the name in the key, if the key is known and has verified the signature.
	Name string
}

// maxKeyFile is the largest file that is read as a key, in bytes.
const maxKeyFile = 1 << 20

// ReadKeys returns this machine's keys for package sources, plus the keys in files.
func ReadKeys(files []string) (all Keys, err error) {
	for _, f := range Formats {
		for _, dir := range f.KeyDirs {
			_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
				if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() { // many key files are links
					b, _ := durable.ReadFile(path, maxKeyFile) // an unreadable file has no key
					all = append(all, b)
				}
				return nil
			})
		}
	}
	for _, file := range files {
		b, err := textfile.Read(file, maxKeyFile)
		if err != nil {
			return nil, api.Errorf(api.CodeInvalid, "read the keyring: %v", err)
		}
		if !slices.ContainsFunc(Formats, func(f *Format) bool { return f.IsKey(b) }) {
			return nil, api.Errorf(api.CodeInvalid, "%s has no signing key of a repository", file).WithHint("use the file that signed-by or gpgkey names on a machine")
		}
		all = append(all, b)
	}
	return all, nil
}
