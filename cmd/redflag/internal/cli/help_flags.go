package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const commonFlags = "Common flags"

// The groups that the commands with a rollout plan share.
var (
	waveFlags     = FlagNames{"Waves", "wave soak region-order success-threshold max-failure-ratio"}
	turnFlags     = FlagNames{"Concurrency limits", "per-site per-label"}
	whenFlags     = FlagNames{"When machines begin", "window gate fetch-ahead fetch-window urgent override-holds-after"}
	deadlineFlags = FlagNames{"Deadlines and retries", "timeout expires retry no-retry"}
	prefetchFlags = []FlagNames{{commonFlags, "to watch window gate"}, waveFlags, deadlineFlags}
)

// withPlan returns the groups of a command that has these common flags, and all flags of a plan.
func withPlan(common string) []FlagNames {
	return []FlagNames{{commonFlags, common}, waveFlags, turnFlags, whenFlags, deadlineFlags}
}

// FlagNames names a group of flags. The names are separated by spaces.
type FlagNames struct{ Title, Names string }

// GroupsOf has the groups of the commands with many flags, by PathOf, in the order in which --help shows them.
var GroupsOf = map[string][]FlagNames{
	"rollout create":      withPlan("to version watch dry-run reason"),
	"rollout rollback":    withPlan("to now yes watch"),
	"agents collect-logs": withPlan("to watch"),
	"agents reboot":       withPlan("to watch yes"),
	"agents run":          withPlan("to version watch"),
	"agents update":       withPlan("to version artifact watch"),
	"images prefetch":     prefetchFlags,
	"patches prefetch":    prefetchFlags,
	"patches setup": {
		{commonFlags, "sources canary window metered when mail start yes"},
		{"Mail", "smtp mail-from"},
		{"Signing", "keys passphrase-file"},
	},
	"notify": {
		{commonFlags, "mail mail-from smtp severity test"},
		{"Other destinations", "sendmail alertmanager exec"},
		{"Two notifiers", "standby standby-for"},
	},
	"patches approve": {
		{commonFlags, "security to reboot dry-run yes"},
		{"Which updates", "older-than from only except cve release"},
		{"How machines install", "check check-within contact-within step-timeout allow-remove keep-unused reboot-for-services no-rollback"},
		{"Repositories", "keyring confirmed-only source-urls"},
		{"Signing", "keys role passphrase-file"},
	},
	"publish": {
		{commonFlags, "name version type restart check"},
		{"How machines install", "check-within step-timeout param preserve no-rollback"},
		{"Which machines accept it", "os arch hardware label min-installed"},
		{"Update modules", "module unpack meta-data"},
		{"Windows and system images", "args product product-version success-code reboot slot"},
		{"Compression and deltas", "zstd deltas delta-from"},
		{"Signing", "keys role passphrase-file"},
	},
	"agent": {
		{commonFlags, "data-dir node region token"},
		{"Enrolment", "id label root"},
		{"What this machine allows", "allow-reboot os-updates window no-override-holds secret-path"},
		{"Network", "download-limit upload-limit metered swarm-listen"},
		{"Installs and reboots", "keep-versions versions-budget modules-dir no-mark-good reboot-command reboot-despite boot-id-file"},
	},
	"node": {
		{commonFlags, "id region data-dir mesh-listen api-listen join token"},
		{"Cluster", "mesh-advertise non-voter network raft-timeout"},
		{"API", "api-cert api-key api-name"},
		{"Other programs", "otlp-headers otlp-ca plain-listen"},
	},
}

// FlagGroup is a section of a command's help.
type FlagGroup struct {
	Title string
	Flags *pflag.FlagSet
}

// FlagGroups returns the visible flags that c does not inherit, in the groups of GroupsOf. A last group has
// those that GroupsOf does not name, so that a new flag is never missing from the help.
func FlagGroups(c *cobra.Command) (groups []FlagGroup) {
	own, named := c.LocalFlags(), map[string]bool{}
	rest := FlagGroup{"Flags", &pflag.FlagSet{SortFlags: true}}
	for _, g := range GroupsOf[PathOf(c)] {
		flags := &pflag.FlagSet{}
		for name := range strings.FieldsSeq(g.Names) {
			flags.AddFlag(own.Lookup(name))
			named[name] = true
		}
		groups, rest.Title = append(groups, FlagGroup{g.Title, flags}), "Other flags"
	}
	own.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && !named[f.Name] {
			rest.Flags.AddFlag(f)
		}
	})
	if rest.Flags.HasFlags() {
		groups = append(groups, rest)
	}
	return groups
}
