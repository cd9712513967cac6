package rollouts

import (
	"github.com/spf13/pflag"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// addOld adds --dynamic. Agents that match later get an installed version anyway; other kinds of
// rollout still need the flag for that.
func (p *planFlags) addOld(f *pflag.FlagSet) {
	f.BoolVar(&p.dynamic, "dynamic", false, "let agents join that match later, until the rollout expires")
	cli.HideFlag(f, "dynamic")
}

// refuseOldKind returns what to use instead of a kind of an earlier version, or nil.
func refuseOldKind(kind api.Kind) error {
	if kind != api.KindUpdatePackage {
		return nil
	}
	return cli.WrongUsage(api.Errorf(api.CodeInvalid, "single packages are no longer updated: an operator signs a whole set").
		WithHint("redflag patches approve --help"))
}
