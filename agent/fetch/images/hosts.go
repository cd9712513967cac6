package images

import (
	"cmp"
	"fmt"
	"path/filepath"
)

// hostsFile configures one registry for containerd, and for Docker with containerd's image store.
const hostsFile = "hosts.toml"

// hosts returns the text of the file that makes containerd pull from a registry through the agent.
// With referrers, the engine also asks the agent for an image's referrers, and so needs no registry. Earlier engines
// refuse a file with that capability.
func hosts(addr string, referrers bool) string {
	capabilities := `"pull", "resolve"`
	if referrers {
		capabilities += `, "referrers"`
	}
	return fmt.Sprintf("[host.%q]\n  capabilities = [%s]\n", "http://"+addr, capabilities)
}

// ownersFile returns a file that the machine's owner has written for a registry in one of the
// directories, or "". registry may be a pattern.
func ownersFile(folders []string, registry string) string {
	for _, folder := range folders {
		files, _ := filepath.Glob(filepath.Join(folder, registry, "*")) // a malformed pattern matches nothing
		for _, file := range files {
			if text, err := read(file); err != nil || !isOurs(text) {
				return file
			}
		}
	}
	return ""
}

// perRegistry writes a file with this text for each registry into the first directory, unless that would hide
// the owner's certificates or mirrors in any of the directories.
func perRegistry(folders []string, text string, registries []string) (p Plan, err error) {
	for _, r := range registries {
		file := cmp.Or(ownersFile(folders, r), ownersFile(folders, "_default"))
		if file != "" {
			p.leave(r, file+" configures it")
		} else if err := p.add(write(filepath.Join(folders[0], r, hostsFile), text)); err != nil {
			return p, err
		}
	}
	return p, nil
}

// removeHosts removes the files that this package wrote below the given directories.
func removeHosts(folders ...string) (p Plan, err error) {
	for _, folder := range folders {
		files, err := filepath.Glob(filepath.Join(folder, "*", hostsFile))
		if err != nil {
			return p, err
		}
		for _, file := range files {
			if err := p.add(remove(file)); err != nil {
				return p, err
			}
		}
	}
	return p, nil
}
