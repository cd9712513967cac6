package upgrade

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/stretchr/testify/require"

	"redflag/e2e/compat"
)

// commandOf returns the command whose JSON output a file of dump/ contains.
func commandOf(name string) []string {
	if strings.Contains(name, " ") {
		return strings.Fields(name)
	}
	kind, id, _ := strings.Cut(name, "-")
	switch kind {
	case "artifact":
		return []string{"artifacts", "show", id, "1.0.0"}
	case "agent":
		return []string{"agents", "show", id}
	case "explain":
		return []string{"settings", "explain", "--agent", id}
	}
	return strings.Split(name, "-")
}

// beforeAgents reports whether a listing has values that agents would report again, so that it is compared before they
// start. The name of such a listing is a whole command.
func beforeAgents(listing string) bool { return strings.Contains(listing, " ") }

// ofNodes has the listings that describe the nodes which serve, and not what is stored.
var ofNodes = []string{"nodes", "health", "regions", "pools", "swarm"}

// checkListings compares each value that the released version listed, in the listings that are selected by their names.
func (r released) checkListings(selected func(listing string) bool) {
	files, err := filepath.Glob(r.Path("dump", "*.json"))
	require.NoError(r.T, err)
	require.Greater(r.T, len(files), 15)
	var all sync.WaitGroup
	two := make(chan struct{}, 2)
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".json")
		if !selected(name) || len(r.nodes) < len(recordedNodes) && slices.Contains(ofNodes, name) {
			continue
		}
		recording, err := os.ReadFile(file)
		require.NoError(r.T, err)
		old, err := compat.Values(recording)
		if err != nil {
			continue // this version had no such command
		}
		all.Go(func() {
			two <- struct{}{}
			defer func() { <-two }()
			out, _, _ := r.Try(append(commandOf(name), "--json")...) // health has an exit code of its own
			now, err := compat.Values([]byte(out))
			if err != nil {
				r.T.Errorf("%s: %v\n%s", name, err, out)
				return
			}
			label := func(lines []string) []string {
				for i := range lines {
					lines[i] = name + " " + lines[i]
				}
				return lines
			}
			compat.Compare(r.T, r.version, "data", label(old), label(now))
		})
	}
	all.Wait()
}
