package images

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/containers/registry"
)

func enablePodman(root, addr string, registries []string) (p Plan, err error) {
	path := filepath.Join(root, podmanFile)
	signed, err := signaturesRequired(filepath.Join(root, "etc/containers/policy.json"))
	if err != nil {
		return p, err
	}
	entries, err := registry.PodmanEntries(root)
	if err != nil {
		return p, err
	}
	entries = slices.DeleteFunc(entries, func(e registry.PodmanEntry) bool { return e.File == path })
	var text strings.Builder
	for _, r := range registries {
		mirror := addr + "/" + strings.ReplaceAll(r, ":", "_")
		// An entry in our file would override the owner's entry, which may block the registry.
		switch i := slices.IndexFunc(entries, func(e registry.PodmanEntry) bool { return e.Covers(r) }); {
		case signed(r):
			p.leave(r, "policy.json requires signatures, which Podman would look for under the name of the agent")
		case i < 0:
			fmt.Fprintf(&text, "\n[[registry]]\nprefix = %q\nlocation = %q\n%s\n", r, r, mirrorTable(mirror))
		case entries[i].Blocked:
			p.leave(r, entries[i].File+" blocks it")
		case !slices.Contains(entries[i].Mirror, registry.PodmanMirror{Location: mirror}):
			p.leave(r, entries[i].File+" configures it. To pull it through the agent, add below its [[registry]]:\n"+mirrorTable(mirror))
		}
	}
	p.Incomplete = len(p.Notes) == len(registries)
	err = p.add(write(path, text.String()))
	p.noteCRIO(root)
	return p, err
}

func disablePodman(root string) (Plan, error) {
	p, err := remove(filepath.Join(root, podmanFile))
	p.noteCRIO(root)
	return p, err
}

// noteCRIO asks for a reload if the machine has CRI-O, which by default does not watch Podman's files.
func (p *Plan) noteCRIO(root string) {
	if _, err := os.Stat(filepath.Join(root, "etc/crio")); err == nil && len(p.Changes) > 0 {
		p.Notes, p.Incomplete = append(p.Notes, "CRI-O sees the change only after: systemctl reload crio"), true
	}
}

func mirrorTable(location string) string {
	return fmt.Sprintf("[[registry.mirror]]\nlocation = %q\ninsecure = true # on this machine", location)
}

// signaturesRequired returns a function that reports whether Podman's policy requires signatures for
// images of a registry.
func signaturesRequired(path string) (func(host string) bool, error) {
	type requirements []struct {
		Type string `json:"type"`
	}
	var policy struct {
		Default    requirements                       `json:"default"`
		Transports map[string]map[string]requirements `json:"transports"`
	}
	b, err := read(path)
	if err == nil && b != nil {
		err = json.Unmarshal(b, &policy)
	}
	if err != nil {
		return nil, api.Errorf(api.CodeConflict, "%s is not understood: %v", path, err).WithHint("correct the file first")
	}
	signed := func(all requirements) bool {
		for _, r := range all {
			if r.Type != "insecureAcceptAnything" && r.Type != "reject" {
				return true
			}
		}
		return false
	}
	return func(host string) bool {
		scopes := policy.Transports["docker"]
		for scope, all := range scopes {
			if (registry.Covers(scope, host) || strings.HasPrefix(scope, host+"/")) && signed(all) {
				return true
			}
		}
		if _, ok := scopes[host]; ok {
			return false
		}
		if all, ok := scopes[""]; ok {
			return signed(all)
		}
		return signed(policy.Default)
	}, nil
}
