package repomd

import (
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path"
	"strings"

	"redflag/api"
)

// File is a file of a repository.
type File struct {
	Kind string // of metadata, such as KindPrimary
	Path string // relative to the repository
	// A repository states either SHA256 or SHA512. The mesh names files by SHA-256, so a node has
	// to fetch a file with SHA512 before others can ask for it.
	SHA256, SHA512 string
	Size           int64 // bytes
}

// Name returns the file's name without its directory.
func (f *File) Name() string { return path.Base(f.Path) }

// At returns the file as content whose origin is a repository. base is its URL, with a
// slash at the end.
func (f *File) At(base string) api.Content {
	origin := base + f.Path
	if strings.HasPrefix(f.Path, "../") { // S3 does not resolve these
		if u, err := url.Parse(origin); err == nil {
			origin = u.JoinPath().String()
		}
	}
	return api.Content{SHA256: f.SHA256, Size: f.Size, Origins: []string{origin}}
}

// ErrChecksum begins the error for a file with other content than its repository states.
var ErrChecksum = errors.New("the file does not have its")

// Check returns an error unless r has the checksum that the repository states.
func (f *File) Check(r io.Reader) error {
	sum, want, name := sha256.New(), f.SHA256, "SHA-256"
	if f.SHA512 != "" {
		sum, want, name = sha512.New(), f.SHA512, "SHA-512"
	}
	if _, err := io.Copy(sum, r); err != nil {
		return err
	}
	if hex.EncodeToString(sum.Sum(nil)) != want {
		return fmt.Errorf("%w %s", ErrChecksum, name)
	}
	return nil
}

// setSum sets the checksum, and reports whether that is a valid one of a supported kind.
func (f *File) setSum(c checksum) bool {
	if c.Type == "sha512" {
		f.SHA512 = c.Value
		return len(c.Value) == 2*sha512.Size && strings.Trim(c.Value, "0123456789abcdef") == ""
	}
	f.SHA256 = c.Value
	return c.Type == "sha256" && api.ValidSHA256(c.Value)
}
