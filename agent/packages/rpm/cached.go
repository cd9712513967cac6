package rpm

import (
	"context"
	"os"
	"path/filepath"

	"redflag/agent/fetch/local"
	"redflag/agent/packages/patchset"
	"redflag/internal/distro/sources/repomd"
)

// GiveCached passes those lists of a patch set to the agent that the machine has already, so that they do not cross the
// link again. Each of the caches has a directory for each repository. After an error the agent fetches the list.
func GiveCached(ctx context.Context, of *patchset.Job, caches ...string) {
	bySize := map[int64][]string{}
	for _, cache := range caches {
		paths, _ := filepath.Glob(filepath.Join(cache, "*", repomd.Dir, "*")) // a malformed pattern matches nothing
		for _, path := range paths {
			if info, err := os.Stat(path); err == nil && filepath.IsAbs(cache) && info.Mode().IsRegular() {
				bySize[info.Size()] = append(bySize[info.Size()], path)
			}
		}
	}
	agent := local.New(of.Socket)
	for _, c := range of.Set.IndexFiles() {
		for _, path := range bySize[c.Size] {
			if agent.GiveFile(ctx, c, path) == nil {
				break
			}
		}
	}
}
