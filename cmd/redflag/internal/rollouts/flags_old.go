package rollouts

import (
	"github.com/spf13/pflag"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// addOld adds --dynamic. An install reaches agents that match later even without the flag; other kinds of
// rollout still need it to reach them.
func (p *planFlags) addOld(f *pflag.FlagSet) {
	f.BoolVar(&p.dynamic, "dynamic", false, "include agents that match later, until the rollout expires")
	cli.HideFlag(f, "dynamic")
}

// addOldYes adds the --yes of "rollout create --kind reboot", which does the same as "agents reboot".
func addOldYes(f *pflag.FlagSet, yes *bool) {
	f.BoolVar(yes, "yes", false, yesRebootHelp)
	cli.HideFlag(f, "yes")
}

// refuseOldKind returns an error that names the replacement if kind is obsolete, and nil otherwise.
func refuseOldKind(kind api.Kind) error {
	if kind != api.KindUpdatePackage {
		return nil
	}
	return cli.WrongUsage(api.Errorf(api.CodeInvalid, "this --kind is no longer supported: to update packages, approve a patch set and then create a rollout of that set").
		WithHint("redflag patches approve --help explains how to approve a patch set"))
}
