package rollouts

import (
	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// Prefetch holds the flags of commands that make machines fetch content in advance.
type Prefetch struct {
	id    string
	to    []string
	watch bool
	plan  planFlags
}

// Add adds the flags to a command.
func (p *Prefetch) Add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringArrayVar(&p.to, "to", nil, cli.ToHelp)
	f.BoolVar(&p.watch, "watch", false, watchHelp)
	p.plan.addCommon(cmd)
	f.StringVar(&p.id, "rollout-id", "", rolloutIDHelp)
}

// Start creates the rollout.
func (p *Prefetch) Start(cmd *cobra.Command, kind api.Kind, artifact, version string) (err error) {
	req := api.CreateRolloutRequest{ID: p.id, Kind: kind, Artifact: artifact, Version: version}
	if req.Selector, err = selectTo(p.to); err != nil {
		return err
	}
	if req.Plan, err = p.plan.plan(); err != nil {
		return err
	}
	if req.ID == "" {
		req.ID = "r-" + ulid.Make().String()
	}
	return startRollout(cmd, req, p.watch)
}
