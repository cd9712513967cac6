package zypper

import (
	"fmt"
	"path/filepath"
	"slices"
)

// Versions of libzypp from which on the agent cannot put files into its cache.
var (
	firstWithFreshLists  = []int{17, 32, 0}  // it downloads lists even if its cache has them
	firstWithLatePlugins = []int{17, 38, 16} // it starts plugins after its downloads
)

// library returns the version of libzypp, or nil. The file of 17.38.16, which is compatible with 17.35, is
// libzypp.so.1735.3.16.
func (m *Manager) library() (newest []int) {
	for _, dir := range []string{"usr/lib*", "usr/lib/*"} {
		found, _ := filepath.Glob(m.Path(dir, "libzypp.so.*")) // the pattern is correct
		for _, path := range found {
			var compatible, since, patch int
			_, err := fmt.Sscanf(filepath.Base(path), "libzypp.so.%d.%d.%d", &compatible, &since, &patch)
			if v := []int{compatible / 100, compatible%100 + since, patch}; err == nil && slices.Compare(v, newest) > 0 {
				newest = v
			}
		}
	}
	return newest
}
