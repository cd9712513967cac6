//go:build !linux

package piecestore

import "io/fs"

// fileIdentity returns a constant, because on this system a file is identified only by its size and modification
// time.
func fileIdentity(fs.FileInfo) string { return "inode unknown" }
