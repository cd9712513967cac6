package patches

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/artifacts"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
	"redflag/cmd/redflag/internal/rollouts"
	"redflag/internal/base/secreturl"
	"redflag/internal/base/textfile"
	"redflag/internal/distro/sources/repomd"
	"redflag/internal/net/failover"
	"redflag/policy/drafting"
	"redflag/publish"
	"redflag/trust"
	"redflag/trust/signing"
)

// approval holds the flags of "patches approve".
type approval struct {
	rule                          publish.PatchRule
	to, from, remove, cves        []string
	keyrings                      []string
	olderThan, reboot, keys, role string
	sourceURLs, release           string
	how                           artifacts.InstallFlags
	yes, dryRun, noWait           bool
	keepUnused, confirmedOnly     bool
	rebootForServices             bool
	within, contact               time.Duration
	given                         func(flag string) bool
}

func newPatchesApprove() *cobra.Command { return new(approval).command() }

// command returns the command, with its flags bound to the fields of a.
func (a *approval) command() *cobra.Command {
	a.how.Kind = string(api.InstallPatches)
	cmd := &cobra.Command{
		Use:   "approve VERSION",
		Short: "Approve updates, so that a rollout can install them",
		Long: `Approve updates, so that a rollout can install them.

The nodes fetch the indexes of the machines' repositories as they are now. This command
finds the available updates in them, and selects updates by the flags. Then it does a dry run:
one machine of each kind reports what it would do, and changes nothing. Dependencies of the
updates are included. You see the result, and sign it with your signing keys.

The nodes of each region then keep the files: every machine gets exactly these versions, even
if its repositories have moved on. Machines install nothing else, and remove only what
--allow-remove names, old kernels, and packages that only the replaced versions needed.
An update that would need more is kept back, and the rest is installed. The package manager on
the machine still checks the signatures of the distribution.

Updates are known from the last scans. "Older than" counts from the time at which the mesh
first saw a version. Packages on hold stay as they are.

A machine undoes the set if a service or a container dies before the soak ends, or if the set
cuts it off from the nodes. With --no-rollback nothing ever undoes it.

A version that a halted or stopped set has blocked gets a warning with the failure. If you sign,
this set overrides that block. With --security, sources for another release of Debian or Ubuntu
than a machine's own are left out; without it they get a warning.

With --release the set upgrades Debian to its next release. It has all that apt would install
and remove on the machines of the dry run, changes their repositories, and has no rollback.`,
		Example: `  redflag patches approve 2026-12 --security
  redflag patches approve 2026-12 --security --older-than 3d --except 'linux-image*' --from label:ring=canary
  redflag patches approve 2026-12.1 --only openssl --only libssl3 --reboot never
  redflag patches approve 2027-03 --release trixie --to label:role=till`,
		Args: cli.ExactArgs("VERSION"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.run(cmd, args[0]) },
	}
	f := cmd.Flags()
	a.given = f.Changed
	f.StringArrayVar(&a.to, "to", []string{"all"}, "machines whose updates you approve: "+strings.TrimPrefix(cli.ToHelp, "agents to include: "))
	f.StringVar(&a.release, "release", "", "upgrade Debian to the release with this codename, such as trixie; there is no rollback")
	f.BoolVar(&a.rule.Security, "security", false, "only security updates")
	f.StringVar(&a.olderThan, "older-than", "", "only versions that RedFlag first saw at least this long ago, such as 3d or 12h")
	f.StringArrayVar(&a.rule.Only, "only", nil, "only packages with a matching name, such as 'libssl*'; may be a list, or repeated")
	f.StringSliceVar(&a.cves, "cve", nil, "only updates that fix this CVE; may be repeated")
	f.StringArrayVar(&a.rule.Except, "except", nil, "leave out packages with a matching name, such as 'linux-image*'; may be a list, or repeated")
	f.StringArrayVar(&a.from, "from", nil, "test machines, such as label:ring=canary; updates that the test machines are still missing are not approved")
	f.StringVar(&a.reboot, "reboot", string(api.RebootIfNeeded), fmt.Sprintf("whether machines reboot after the install, one of %v", api.RebootPolicies))
	f.BoolVar(&a.rebootForServices, "reboot-for-services", true, "with --reboot if-needed, also reboot a machine whose services still run replaced code after the install; with --reboot-for-services=false, only if a package asks for it")
	f.BoolVar(&a.how.NoRollback, "no-rollback", false, "mark the set as a point of no return: machines never undo it, even if a service dies or the network is lost, and rollout rollback refuses it")
	f.StringArrayVar(&a.how.Checks, "check", nil, "health check after the install, such as unit:nginx.service; the check services (no service or container that was running has died, until the soak ends) is on by default; if the check fails, the machine reinstalls the previous package versions (from saved copies with apt, otherwise only if its repositories still offer them); may be repeated")
	f.DurationVar(&a.how.Within, "check-within", 0, "time within which every check must pass (default 1m)")
	f.DurationVar(&a.contact, "contact-within", 0, "roll a machine back if it cannot reach any node within this time after the install; 0 disables this (default 10m, or the value of --step-timeout if that is shorter)")
	f.DurationVar(&a.how.StepTimeout, "step-timeout", 0, "stop a package's install script after this time without progress; a script that keeps making progress may run twelve times as long (default 10m)")
	f.StringArrayVar(&a.remove, "allow-remove", nil, "package that machines may remove if an update requires it; may be a list, or repeated")
	f.BoolVar(&a.keepUnused, "keep-unused", false, "keep old kernels (with zypper, purge-kernels.service decides that), and automatically installed packages that only the replaced versions needed")
	f.StringArrayVar(&a.keyrings, "keyring", nil, "file with the OpenPGP keys of a repository, used in addition to the keys installed on this computer; may be repeated")
	f.StringVar(&a.sourceURLs, "source-urls", "", "file with RPM repository URLs that contain a token or a password; this computer downloads the package lists from these URLs and passes the lists to the nodes")
	f.BoolVar(&a.confirmedOnly, "confirmed-only", false, "leave out a repository if this computer cannot verify its package list, either with a signing key or by contacting the repository")
	f.DurationVar(&a.within, "rehearse-within", 3*time.Minute, "how long to wait for the machines' dry run; 0 to sign without one")
	f.BoolVar(&a.dryRun, "dry-run", false, "show what would be approved and the estimated download of each site, and sign nothing")
	f.BoolVar(&a.yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&a.noWait, "no-wait", false, "do not wait until every region has the files")
	f.StringVar(&a.keys, "keys", keys.DefaultDir(), "directory of the signing keys")
	f.StringVar(&a.role, "role", "", "delegated role to sign as (default: targets)")
	keys.AddPassphraseFlags(cmd)
	return cmd
}

// A patch set is signed as a version, and agents refuse a version that they cannot order.
const (
	badSetName  = "a patch set cannot be named %.100q: its name must be a version number"
	setNameHint = "begin the name with the date, such as 2026-12, 2026-12.1 or 2026-12-hotfix"
)

func (a *approval) run(cmd *cobra.Command, version string) error {
	if trust.CheckVersion(version) != nil {
		return cli.Usagef(badSetName+"\n  next: "+setNameHint, version)
	}
	how, err := a.install()
	if err != nil {
		return err
	}
	client, err := cli.Connect(cmd)
	if err != nil {
		return err
	}
	ctx, bar := api.WithCorrelation(cmd.Context(), ""), cli.NewBar(cmd.ErrOrStderr())
	of, err := a.toApproval(client, bar)
	if err != nil {
		return err
	}
	if !a.dryRun {
		if err := keys.CheckSigner(ctx, client, a.keys, a.role); err != nil {
			return err
		}
	}
	shown, err := a.preview(ctx, of)
	bar.Done()
	if err != nil {
		return err
	}
	warnUnsure(cmd, of.Unsure)
	draft := shown.Draft
	if a.dryRun && cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), shown)
	}
	if err := shown.print(cmd); err != nil || a.dryRun {
		return err
	}
	if len(draft.Set.Packages) == 0 { // not a failure: timers approve by a rule, and some weeks are quiet
		fmt.Fprintln(cmd.ErrOrStderr(), "There is nothing to approve, and nothing was signed. redflag patches lists the missing updates.")
		return nil
	}
	if err := cli.Confirm(cmd, a.yes, shown.question(), "nothing was signed"); err != nil {
		return err
	}
	p, err := a.publisher(client, keys.Options(cmd))
	if err != nil {
		return err
	}
	p.Warn = func(message, next string) { cli.Warn(cmd, message, next) }
	p.Progress = func(step publish.Step, done, total int64) { bar.Update(string(step), done, total) }
	p.ApprovedFor = &of.Machines
	if err := of.Resupply(ctx); err != nil {
		return err
	}
	published, err := p.PatchSet(ctx, &draft.Set, version, how)
	bar.Done()
	if err != nil {
		return err
	}
	if !a.noWait {
		if err := waitForRegions(ctx, cmd, of, version, bar); err != nil {
			return err
		}
	}
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), published)
	}
	return cli.Printf(cmd, "approved %s: %s\n  next: %s\n", version, cli.Counted(len(draft.Set.Packages), "package"), a.rolloutHint(version))
}

// rolloutHint returns the command that installs a set on the machines for which it was approved.
func (a *approval) rolloutHint(version string) string {
	words := []string{"redflag rollout create", version}
	for _, to := range a.to {
		if strings.ContainsAny(to, " \t") {
			to = "'" + to + "'"
		}
		words = append(words, "--to", to)
	}
	return strings.Join(words, " ")
}

// publisher opens the signing keys.
func (a *approval) publisher(client *api.Client, opts signing.Options) (*publish.Publisher, error) {
	repo, err := signing.Open(a.keys, opts)
	if err != nil {
		return nil, err
	}
	return &publish.Publisher{Client: client, Keys: repo, Dir: a.keys, Role: a.role, Level: patchSetLevel}, nil
}

// install returns how machines install the set. Approvals by hand and from the dashboard, policies and fixes all get
// their defaults from here and from the flags.
func (a *approval) install() (*api.Install, error) {
	how, err := a.how.Install()
	if err != nil {
		return nil, err
	}
	how.Reboot = api.RebootPolicy(strings.ToLower(a.reboot))
	if !how.Irreversible {
		how.ContactWithin = cmp.Or(how.ContactWithin, publish.ContactTime(how))
		how.CheckServices = how.CheckServices || !a.given("release") // an upgrade can go back only to its earlier kernel
	}
	if a.given("contact-within") {
		how.ContactWithin = api.Duration(a.contact)
	}
	return how, how.Validate()
}

// toApproval returns the approval that the flags describe.
func (a *approval) toApproval(client *api.Client, bar *cli.Bar) (*drafting.Approval, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = os.TempDir()
	}
	of := &drafting.Approval{Client: client, Progress: bar.Count, Remove: splitLists(a.remove), Within: a.within, Cache: filepath.Join(cache, "redflag", "package-lists")}
	if of.Machines, err = api.ParseSelector(a.to...); err != nil {
		return nil, err
	}
	if len(a.from) > 0 {
		tested, err := api.ParseSelector(a.from...)
		if err != nil {
			return nil, err
		}
		of.Tested = &tested
	}
	if a.olderThan != "" {
		if a.rule.OlderThan, err = api.ParseDuration(a.olderThan); err != nil {
			return nil, cli.WrongUsage(err)
		}
	}
	of.Rule = a.rule
	of.Rule.Only = splitLists(a.rule.Only)
	of.Rule.Except = splitLists(a.rule.Except)
	of.CVEs = a.cves
	of.KeepUnused = a.keepUnused
	of.RebootForServices = a.rebootForServices && strings.EqualFold(a.reboot, string(api.RebootIfNeeded))
	of.Keyrings, of.Origins, of.ConfirmedOnly = a.keyrings, http.DefaultClient, a.confirmedOnly
	if a.sourceURLs != "" {
		of.Private, err = readSourceURLs(a.sourceURLs)
	}
	return of, err
}

// readSourceURLs returns the addresses with a secret in a file, which may also be a table such as zypper prints.
func readSourceURLs(file string) (all []repomd.Address, err error) {
	b, err := textfile.Read(file, textfile.MaxSize)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "read --source-urls: %v", secreturl.Error(err)).WithHint("write the URLs into a file and pass the path of that file, so that their tokens do not appear on a command line")
	}
	for word := range strings.FieldsSeq(string(b)) {
		if address, ok := repomd.ParseAddress(word); ok && address.HasSecret() {
			all = append(all, address)
		}
	}
	if len(all) == 0 {
		return nil, api.Errorf(api.CodeInvalid, "cannot use --source-urls: %s has no URL with a token or a password", file).WithHint("write the baseurl of one repository on each line, including its token or password")
	}
	return all, nil
}

// preview makes the draft and has machines rehearse it.
func (a *approval) preview(ctx context.Context, of *drafting.Approval) (*preview, error) {
	if a.given("release") {
		return a.previewUpgrade(ctx, of)
	}
	draft, err := of.Draft(ctx)
	if err != nil {
		return nil, err
	}
	p := &preview{Draft: draft, irreversible: a.how.NoRollback}
	if len(draft.Set.Packages) == 0 {
		return p, nil
	}
	p.Deltas, p.noForecast = of.Forecast(ctx, draft, 0) // the nodes make them while the machines rehearse
	if a.within > 0 {
		if p.DryRun, err = of.DryRun(ctx, draft); err != nil {
			return p, err
		}
		p.Deltas, p.noForecast = of.Forecast(ctx, draft, forecastTime)
	}
	p.Estimate, p.noEstimate = a.estimate(ctx, of.Client, &draft.Set)
	return p, nil
}

// estimate returns what a rollout of the set would cost the sites.
func (a *approval) estimate(ctx context.Context, client *api.Client, set *api.PatchSet) (*api.Price, error) {
	text, err := set.Encode()
	if err != nil {
		return nil, err
	}
	var estimate *api.Price
	err = failover.Do(ctx, client, func() error {
		var proposal api.Content
		err := failover.Upload(ctx, client, "/v1/patchsets/proposal", bytes.NewReader(text), int64(len(text)), &proposal)
		if err == nil {
			estimate, err = rollouts.GetEstimate(ctx, client, url.Values{"select": a.to, "proposal": {api.ProposalVersion(proposal)}})
		}
		return err
	})
	return estimate, err
}

// forecastTime is how long a preview waits for deltas after the rehearsal. Without them its price would be that of whole
// files, and a kernel alone takes a node over a minute.
const forecastTime = 10 * time.Minute

// waitForRegions waits until the nodes have the files of a set, and warns about files that
// they cannot get.
func waitForRegions(ctx context.Context, cmd *cobra.Command, of *drafting.Approval, version string, bar *cli.Bar) error {
	status, err := of.Wait(ctx, version)
	bar.Done()
	for _, r := range status.Regions {
		if r.Here < r.Total {
			cli.Warn(cmd, fmt.Sprintf("the patch set is approved, but the nodes in region %s have fetched only %d of %d files: %s", r.Region, r.Here, r.Total, r.Problem), "the nodes keep trying to fetch the missing files; redflag patches sets shows the progress")
		}
	}
	return err
}

// patchSetLevel is the zstd level of patch sets: they are small, and agents on thin links
// fetch them.
const patchSetLevel = 11
