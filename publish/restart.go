package publish

import (
	"context"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/wire/protocol"
)

// checkRestart refuses a version that restarts services while a node would send it to agents that ignore that.
func (p *Publisher) checkRestart(ctx context.Context, how *api.Install) error {
	if how == nil || len(how.Restart) == 0 {
		return nil
	}
	level, err := p.clusterLevel(ctx)
	if err != nil || level >= protocol.LevelRestarts {
		return err
	}
	return api.Errorf(api.CodeConflict, "some nodes are too old for --restart").WithHint("upgrade all nodes first: redflag nodes")
}

func (p *Publisher) clusterLevel(ctx context.Context) (int, error) {
	if p.scoped {
		status, err := p.roleStatus(ctx)
		return status.Level, err
	}
	status, err := trustStatus(ctx, p.Client)
	return status.Level, err
}

// warnOfOldProcess warns of each check of a unit that nothing restarts. Only a file and an archive have no scripts for that.
func (p *Publisher) warnOfOldProcess(how *api.Install) {
	if how == nil || (how.Kind() != api.InstallFile && how.Kind() != api.InstallArchive) {
		return
	}
	for _, c := range how.Checks {
		isChecked := func(unit string) bool {
			return strings.TrimSuffix(unit, ".service") == strings.TrimSuffix(c.Target, ".service")
		}
		if c.Kind == api.CheckUnit && !slices.ContainsFunc(how.Restart, isChecked) {
			p.warn("nothing restarts "+c.Target+", so its check sees only the old process",
				"if the service runs this payload, publish it with --restart "+c.Target)
		}
	}
}
