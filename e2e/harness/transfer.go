package harness

import "github.com/stretchr/testify/require"

// Artifact is a part of what redflag artifacts show prints.
type Artifact struct {
	Length int64 `json:"length"`
	Coding *struct {
		Method string `json:"method"`
		Length int64  `json:"length"`
	} `json:"coding"`
	Deltas []struct {
		FromVersion string `json:"from_version"`
		Length      int64  `json:"length"`
	} `json:"deltas"`
}

// Transfer tells where the bytes of a command came from.
type Transfer struct {
	Transfer struct {
		FromPeers    int64          `json:"from_peers"`
		FromNodes    int64          `json:"from_nodes"`
		FromFallback int64          `json:"from_fallback"`
		Saved        int64          `json:"saved"`
		NoDelta      map[string]int `json:"no_delta"`
	} `json:"transfer"`
}

// Fetched returns the bytes from all sources.
func (x Transfer) Fetched() int64 {
	return x.Transfer.FromPeers + x.Transfer.FromNodes + x.Transfer.FromFallback
}

// Update publishes a file, rolls it out and returns what the agent fetched.
func (m *Mesh) Update(name, version, file string, flags ...string) (a Artifact, x Transfer) {
	m.T.Helper()
	m.Run(append([]string{"publish", file, "--name", name, "--version", version}, flags...)...)
	m.RunJSON(&a, "artifacts", "show", name, version)
	r := m.Finish("rollout", "create", name, "--version", version, "--to", "all")
	require.Equal(m.T, 1, r.Counts["succeeded"], m.Log("a1"))
	m.RunJSON(&x, "commands", r.ID+":a1")
	return a, x
}
