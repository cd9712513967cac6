package rpmfile

import (
	"crypto/md5" //nolint:gosec // rpm's own record
	"crypto/sha256"
	"crypto/sha512"
	"hash"
	"math"
)

const (
	tagSizes     Tag = 1028
	tagModes     Tag = 1030
	tagDigests   Tag = 1035
	tagFlags     Tag = 1037
	tagDevices   Tag = 1095
	tagInodes    Tag = 1096
	tagDirOf     Tag = 1116
	tagNames     Tag = 1117
	tagDirs      Tag = 1118
	tagLongSizes Tag = 5008
	tagAlgorithm Tag = 5011

	// maxFiles bounds the files of a package, and maxPath the bytes of the path of one.
	maxFiles = 1 << 18
	maxPath  = 4 << 10

	modeKind, modeRegular, modeLink, modePublic = 0o170000, 0o100000, 0o120000, 0o004
	flagConfig, flagGhost                       = 1 << 0, 1 << 6
)

// File is a file of a package.
type File struct {
	Dir, Name string
	// Digest is that of Header.NewHash, in hex.
	Digest string
	// Public says that it is a regular file that every user may read. Config says that the machine may change or create it.
	Public, Config bool

	stored int64 // its bytes in the archive
}

// Files returns the files of the package.
func (h *Header) Files() ([]File, error) {
	const most = maxFiles + 1
	names, dirs, digests := h.Strings(tagNames, most), h.Strings(tagDirs, most), h.Strings(tagDigests, most)
	dirOf, modes, flags := h.numbers(tagDirOf, most), h.numbers(tagModes, most), h.numbers(tagFlags, most)
	devices, inodes, sizes := h.numbers(tagDevices, most), h.numbers(tagInodes, most), h.numbers(tagLongSizes, most)
	if sizes == nil {
		sizes = h.numbers(tagSizes, most)
	}
	if len(names) > maxFiles || min(len(digests), len(dirOf), len(modes), len(flags), len(inodes), len(sizes)) < len(names) {
		return nil, ErrFormat
	}
	devices = append(devices, make([]uint64, len(names))...) // format 6 has none
	files, links := make([]File, len(names)), map[[2]uint64]*File{}
	paths := 0 // their bytes, which callers may keep
	for i := range files {
		if dirOf[i] >= uint64(len(dirs)) || sizes[i] > math.MaxInt64 {
			return nil, ErrFormat
		}
		if paths += len(dirs[dirOf[i]]) + len(names[i]); paths > MaxHeader {
			return nil, ErrTooLarge
		}
		kind := modes[i] & modeKind
		files[i] = File{
			Dir: dirs[dirOf[i]], Name: names[i], Digest: digests[i],
			Public: kind == modeRegular && modes[i]&modePublic != 0, Config: flags[i]&(flagConfig|flagGhost) != 0,
		}
		if kind == modeRegular || kind == modeLink {
			files[i].stored = int64(sizes[i])
		}
		if inode := [2]uint64{devices[i], inodes[i]}; kind == modeRegular && flags[i]&flagGhost == 0 {
			if earlier := links[inode]; earlier != nil { // only the last of several hard links has the content
				earlier.stored = 0
			}
			links[inode] = &files[i]
		}
	}
	return files, nil
}

// NewHash returns the hash of File.Digest. With an unknown algorithm, no file has its digest.
func (h *Header) NewHash() hash.Hash {
	const withSHA256, withSHA512 = 8, 10
	switch append(h.numbers(tagAlgorithm, 1), 0)[0] {
	case withSHA256:
		return sha256.New()
	case withSHA512:
		return sha512.New()
	}
	return md5.New() //nolint:gosec // rpm's own record
}
