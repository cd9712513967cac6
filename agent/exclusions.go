package agent

import (
	"fmt"
	"path/filepath"
	"time"

	"redflag/agent/cluster/nodes"
	"redflag/agent/host/versions"
	"redflag/agent/install/patches"
	"redflag/internal/distro/excluded"
)

// Exclusion says why RedFlag keeps a package from a machine.
type Exclusion struct {
	// Policy is the policy that leaves the package out, or "" if an operator has excluded it.
	Policy string
	// Until is the end of an operator's exclusion, or zero.
	Until time.Time
}

// IsOver reports whether the exclusion has ended.
func (e Exclusion) IsOver(now time.Time) bool { return !e.Until.IsZero() && !now.Before(e.Until) }

// Exclusions returns what an agent has last learnt of its exclusions, by the entries of excluded.Packages. It needs
// neither the agent nor a node.
func Exclusions(dataDir string) (map[string]Exclusion, error) {
	last, err := nodes.LoadLastPoll(dataDir)
	if err != nil {
		return nil, fmt.Errorf("%w; to go on without the exclusions, delete %s", err, filepath.Join(dataDir, nodes.FileLastPoll))
	}
	excepted, err := patches.Excepted(&versions.Store{Dir: filepath.Join(dataDir, dirArtifacts)})
	if err != nil {
		return nil, fmt.Errorf("read what policies leave out: %w; to go on without it, delete that file", err)
	}
	all := map[string]Exclusion{}
	settings := last.Settings.Settings()
	ends := excluded.EndsIn(settings)
	for _, entry := range excluded.In(settings) {
		all[entry] = Exclusion{Until: ends[entry]}
	}
	for policy, patterns := range excepted {
		for _, pattern := range patterns {
			all[pattern] = Exclusion{Policy: policy}
		}
	}
	return all, nil
}
