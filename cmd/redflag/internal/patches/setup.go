package patches

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
)

const setupLong = `Make the enrolled machines patch themselves: a canary first, the others at night, every week.

Run this on your own computer, without sudo. It asks for the repositories, an archive of old
versions, the canary, the maintenance window, metered sites, the patch day, vendors' repositories
and your mail address. Enter takes the default, a flag answers its question, and --yes takes all
other defaults.

It then changes the settings, writes the policy monthly.yaml, gives a timer a key that signs only
patch sets, and uses sudo to install the timer and the notifier. Without systemd, or with --out,
it prepares a directory that installs them on another computer. One printed line adds a standby
notifier on the server.

You can interrupt it, and repeat it: what is set up becomes the default. On a computer that has no
policy, it verifies and offers those of the present timer, which is how you move the timer.`

// setupStep is one subject of patches setup. All steps ask before the first one applies its answer.
type setupStep interface {
	// flags adds a flag for each question.
	flags(f *pflag.FlagSet)
	// ask finds and checks the answers. It changes nothing in the cluster.
	ask(ctx context.Context, s *setup) error
	// apply makes the change and prints it. It must be safe to repeat, also after an interruption.
	apply(ctx context.Context, s *setup) error
}

// setupSteps returns the steps in their order. A step is a file setup_SUBJECT.go and an entry here.
func setupSteps() []setupStep {
	return []setupStep{&sourcesStep{}, &archivesStep{}, &canaryStep{}, &windowStep{}, &meteredStep{}, &policyStep{}, &vendorsStep{}, &mailStep{}}
}

// setup is what the steps share.
type setup struct {
	*dialogue

	// policy has the patch day, and oldTimer is nil unless the timer moves. The policy's step sets both.
	policy   *offeredPolicy
	oldTimer *oldTimer

	client   *api.Client
	agents   []api.Agent      // without the revoked ones
	settings api.SettingsView // from before the first change
	zone     string           // of this computer
	noZone   error            // why zone is empty; it matters only for an answer without a zone
	stage    stage
	applying bool // the questions are over
	// windows are the maintenance windows of the answer.
	windows string
	// metered says that a site has a data cap after this setup, or that a machine reports a metered link.
	metered bool
	// canaryWaits says that the canary has the maintenance window of the other machines.
	canaryWaits bool
	// standby is nil unless the step for mail has prepared one.
	standby *preparedStandby
}

func newPatchesSetup() *cobra.Command {
	s := &setup{dialogue: &dialogue{}}
	steps := setupSteps()
	var out string
	var start bool
	cmd := &cobra.Command{
		Use:   "setup",
		Short: "Set up patching on a schedule, with a canary and mail",
		Long:  setupLong,
		Example: `  redflag patches setup
  redflag patches setup --canary till-1 --mail ops@example.org --smtp smtp://mail.example.org --yes`,
		Args: cli.ExactArgs(),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, _ []string) error {
			if cli.WantsJSON(cmd) {
				return cli.Usagef("the setup has not started, because it does not support --json\n  next: leave out --json; to get the state as JSON after the setup, use redflag status --json")
			}
			s.cmd = cmd
			s.client = client
			s.stage = newStage(out)
			ctx := api.WithCorrelation(cmd.Context(), "")
			defer s.explainInterrupt(ctx)
			if err := s.look(ctx); err != nil {
				return err
			}
			if err := s.stage.open(ctx, cmd); err != nil {
				return err
			}
			if err := s.checkSigner(ctx); err != nil {
				return err
			}
			s.earlier = openAnswers(s.stage.path(stagedAnswers))
			if err := s.run(ctx, steps); err != nil {
				return err
			}
			s.earlier = answers{} // no later question is worth keeping
			if err := s.finish(ctx, start); err != nil {
				return err
			}
			s.explainOldTimer()
			return os.RemoveAll(s.stage.path(stagedAnswers))
		}),
	}
	f := cmd.Flags()
	for _, step := range steps {
		step.flags(f)
	}
	f.BoolVar(&start, "start", true, "enable the timer, whose first run does not wait for patch day")
	f.BoolVar(&s.yes, "yes", false, "take the default for each question that no flag answers")
	f.StringVar(&out, "out", "", "write the files of the timer and the notifier to this directory, so that you can install them on another computer")
	f.String("keys", keys.DefaultDir(), "directory of the signing keys")
	keys.AddPassphraseFlags(cmd)
	return cmd
}

// look reads what the defaults come from.
func (s *setup) look(ctx context.Context) error {
	self, err := cli.Whoami(s.cmd, s.client)
	if err != nil {
		return err
	}
	if self.Role != api.OperatorAdmin || self.Scope != nil {
		return api.Errorf(api.CodeDenied, "cannot run the setup: your RedFlag account (%s) is not an admin of the whole cluster", self.ID).WithHint("pass an admin's credential with --credential")
	}
	agents, err := api.List[api.Agent](ctx, s.client, "/v1/agents", nil, 0)
	if err != nil {
		return err
	}
	s.agents = slices.DeleteFunc(agents, func(a api.Agent) bool { return !a.RevokedAt.IsZero() })
	if len(s.agents) == 0 {
		return api.Errorf(api.CodeConflict, "no machine is enrolled yet").WithHint("redflag token create --allow-reboot prints an enrolment command; run that on each machine, then repeat redflag patches setup")
	}
	var zone *time.Location
	if zone, s.noZone = cli.Zone(); s.noZone == nil {
		s.zone = zone.String()
	}
	return s.get(ctx, "/v1/settings", &s.settings)
}

func (s *setup) run(ctx context.Context, steps []setupStep) error {
	for _, step := range steps {
		if err := step.ask(ctx, s); err != nil {
			return err
		}
	}
	s.applying = true
	for _, step := range steps {
		if err := step.apply(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// explainInterrupt says what Ctrl-C has left behind, if it was pressed.
func (s *setup) explainInterrupt(ctx context.Context) {
	switch {
	case ctx.Err() == nil:
	case s.applying:
		s.sayf("The changes above stay, but the setup has not finished. To finish it, repeat redflag patches setup.")
	default:
		s.sayf("Nothing has changed. You can repeat redflag patches setup at any time.")
	}
}

func (s *setup) get(ctx context.Context, path string, into any) error {
	return s.client.Do(ctx, http.MethodGet, path, nil, into)
}

// sayf prints a line of the result.
func (s *setup) sayf(format string, args ...any) {
	fmt.Fprintln(s.cmd.OutOrStdout(), cli.Plain(fmt.Sprintf(format, args...)))
}

var clusterLayer = api.SettingsLayer{Kind: api.LayerCluster}

func labelLayer(key, value string) api.SettingsLayer {
	return api.SettingsLayer{Kind: api.LayerLabel, Labels: map[string]string{key: value}}
}

// setting returns the lasting value of a setting on one layer, or "".
func (s *setup) setting(layer api.SettingsLayer, key api.SettingKey) string {
	for _, v := range s.settings.Layers {
		if v.Key == key && v.Layer.String() == layer.String() && v.Expires.IsZero() {
			return v.Value
		}
	}
	return ""
}

// set changes a setting, unless it has that value.
func (s *setup) set(ctx context.Context, layer api.SettingsLayer, key api.SettingKey, value string) error {
	spec, _ := api.Spec(key)
	value = spec.Portable(value)
	if spec.WithZone(s.setting(layer, key), "UTC") == spec.WithZone(value, "UTC") {
		return nil
	}
	change := api.SettingsChange{Layer: layer, Values: map[api.SettingKey]string{key: value}}
	if err := s.client.Do(ctx, http.MethodPatch, "/v1/settings", change, nil); err != nil {
		return err
	}
	s.sayf("set %s=%s for %s", key, cli.SettingText(key, value), layer)
	return nil
}

// setIfUnset is set for a value that no question covers, so that the operator's own stays.
func (s *setup) setIfUnset(ctx context.Context, layer api.SettingsLayer, key api.SettingKey, value string) error {
	if s.setting(layer, key) != "" {
		return nil
	}
	return s.set(ctx, layer, key, value)
}
