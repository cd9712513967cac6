package missing

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/wire/bringproto"
	"redflag/internal/wire/waits"
)

// File is a file that a signed version names.
type File struct {
	// Content has the size 0 for a manifest whose size is not known.
	api.Content
	// InfoHash is that of a payload, and empty for other files.
	InfoHash string
	// Name is the name for people.
	Name              string
	Artifact, Version string
	// Target is the path of the signed target that names the file. It is empty for the target of the version.
	Target string
}

func (f *File) key() string { return bringproto.Key(cmp.Or(f.InfoHash, f.SHA256)) }

func (f *File) target() string { return cmp.Or(f.Target, api.TargetPath(f.Artifact, f.Version)) }

// lostReason says that nobody has the file, and what to do.
func (f *File) lostReason() string {
	return fmt.Sprintf("no running node has %s of %s %s, and no machine can bring it; %s",
		f.Name, f.Artifact, f.Version, waits.MissingAdvice(f.Artifact, f.Version, f.Restricted()))
}

// Keeper is a part of the node that keeps files of signed versions.
type Keeper interface {
	// Files returns these files as they are now, whether or not the node has them.
	Files() []File
	// Has reports whether this node has all of a file.
	Has(File) bool
	// Take adds the verified file at path to the node. It may move the file.
	Take(f File, path string) error
}

// kept is a file with its Keeper.
type kept struct {
	File
	keeper  Keeper
	targets []string // of all versions that name the file
}

// catalogLife is how long the files of the keepers are remembered. Many fetches can fail at once, and each looks its file up.
const catalogLife = 250 * time.Millisecond

// catalog finds the files of keepers by their keys. It is safe for concurrent use.
type catalog struct {
	keepers []Keeper

	mu    sync.Mutex
	files map[string]kept
	read  time.Time
}

// current returns the files by key. The caller must not change the map.
func (c *catalog) current() map[string]kept {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.read) < catalogLife {
		return c.files
	}
	c.files = map[string]kept{}
	for _, keeper := range c.keepers {
		for _, f := range keeper.Files() {
			k, known := c.files[f.key()]
			if !known {
				k = kept{File: f, keeper: keeper}
			}
			k.targets = append(k.targets, f.target())
			c.files[f.key()] = k
		}
	}
	c.read = time.Now()
	return c.files
}

// expire makes the next look-up ask the keepers. A file that has arrived may name further ones.
func (c *catalog) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read = time.Time{}
}
