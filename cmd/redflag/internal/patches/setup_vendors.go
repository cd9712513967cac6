package patches

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"redflag/api"
	"redflag/internal/distro/sources"
)

// knownVendor is a repository that does not mark its security updates.
type knownVendor struct {
	address string
	// byDefault is set for browsers and kernels, where nearly each update fixes a vulnerability.
	byDefault bool
}

// knownVendors has all that can become a default. What machines and nodes report only chooses among these, because a stolen one could
// report its own repository.
var knownVendors = []knownVendor{
	{"archive.raspberrypi.com", true},
	{"archive.raspberrypi.org", true},
	{"brave-browser-apt-release.s3.brave.com", true},
	{"brave-browser-rpm-release.s3.brave.com", true},
	{"deb.opera.com", true},
	{"dl.google.com/linux/chrome", true},
	{"dl.google.com/linux/chrome-stable", true},
	{"download.docker.com", false}, // an update restarts the containers, and may be a new major version
	{"packages.microsoft.com/repos/edge", true},
	{"packages.microsoft.com/repos/edge-stable", true},
	{"packages.microsoft.com/yumrepos/edge", true},
	{"packages.mozilla.org", true},
	{"repo.vivaldi.com", true},
	{"rpm.opera.com", true},
}

// Limits of the search for other vendors: the machines that are listed, and those whose scans are read.
const (
	vendorMachines = 1000
	vendorScans    = 20
)

// vendorsStep decides which vendors' repositories a policy for security updates patches. It follows the policy's step.
type vendorsStep struct {
	given   []string
	found   []string // the repositories that the machines use, as reported
	current []string
	chosen  []string
}

func (v *vendorsStep) flags(f *pflag.FlagSet) {
	f.StringSliceVar(&v.given, "vendors", nil, "repositories of which every update counts as a security update, or none (default: at the first setup, those of well-known browsers and kernels; later, no change)")
}

func (v *vendorsStep) ask(ctx context.Context, s *setup) error {
	v.current = api.Settings{Values: map[api.SettingKey]string{api.SettingSecuritySources: s.setting(clusterLayer, api.SettingSecuritySources)}}.SecuritySources()
	v.chosen = v.current
	if len(v.given) > 0 {
		return about("--vendors", v.take(strings.Join(v.given, ",")))
	}
	if len(s.policy.values) > 0 && s.policy.values.text("security") != "true" { // the policy installs all updates
		return nil
	}
	fallback, err := v.find(ctx, s)
	if err != nil || len(v.found) == 0 {
		return err
	}
	if s.terminal() == nil { // a script need not answer this question
		return v.take(fallback)
	}
	return s.ask(ctx, question{
		intro: "Your machines seem to use repositories that do not mark their security updates: " + strings.Join(v.found, ", ") +
			". To patch their software, take all their updates, including new major versions. Name only repositories that you know.",
		text: "Install all updates from?", flag: "vendors", fallback: fallback, take: v.take,
	})
}

// find sets found, and returns the default answer. After the first setup that is the setting, because it may be empty on purpose.
func (v *vendorsStep) find(ctx context.Context, s *setup) (fallback string, _ error) {
	var uses []api.OriginUse
	if err := s.get(ctx, "/v1/mirror/origins", &uses); err != nil {
		return "", err
	}
	var defaults []string
	for _, known := range knownVendors {
		host, _, _ := strings.Cut(known.address, "/")
		if !slices.ContainsFunc(uses, func(u api.OriginUse) bool { return u.Host == host }) {
			continue
		}
		v.found = append(v.found, known.address)
		if known.byDefault {
			defaults = append(defaults, known.address)
		}
	}
	others, err := s.unjudgedSources(ctx)
	if err != nil {
		return "", err
	}
	v.found = slices.Concat(v.found, notBelow(others, v.found))
	var policies []api.PolicyStatus
	if err := s.get(ctx, "/v1/policies", &policies); err != nil {
		return "", err
	}
	if len(v.current)+len(policies) > 0 {
		return answerOf(v.current), nil
	}
	return answerOf(defaults), nil
}

// unjudgedSources returns the repositories from which some machines lack an update that may be a security update.
func (s *setup) unjudgedSources(ctx context.Context) ([]string, error) {
	lacking, err := api.List[api.PatchAgent](ctx, s.client, "/v1/patches/agents", nil, vendorMachines)
	if err != nil {
		return nil, err
	}
	examples := map[string]string{} // a machine for each reason
	for _, a := range lacking {
		if a.Caveat.Cause == api.CaveatUnjudged && len(examples) < vendorScans {
			examples[a.Caveat.Reason] = a.Agent
		}
	}
	found := map[string]bool{}
	for _, id := range examples {
		var a api.Agent
		if err := s.get(ctx, "/v1/agents/"+url.PathEscape(id), &a); err != nil {
			return nil, err
		}
		if a.Inventory == nil {
			continue
		}
		for _, u := range a.Inventory.Updates {
			if u.Vendor != "" {
				found[u.Vendor] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found)), nil
}

// notBelow returns the repositories that no entry of api.SettingSecuritySources covers.
func notBelow(repositories, entries []string) []string {
	return slices.DeleteFunc(slices.Clone(repositories), func(r string) bool { return sources.Below(r, entries...) })
}

func (v *vendorsStep) take(answer string) error {
	v.chosen = itemsOf(answer)
	return api.CheckSetting(api.SettingSecuritySources, strings.Join(v.chosen, ","))
}

func (v *vendorsStep) apply(ctx context.Context, s *setup) error {
	if !slices.Equal(v.chosen, v.current) { // the present value is a node's claim too, and is never written back
		if err := s.set(ctx, clusterLayer, api.SettingSecuritySources, strings.Join(v.chosen, ",")); err != nil {
			return err
		}
	}
	if len(v.chosen) > 0 {
		s.sayf("All updates from these repositories count as security updates, including new major versions: %s. To change that, repeat the setup with --vendors.", strings.Join(v.chosen, ", "))
	}
	if left := notBelow(v.found, v.chosen); len(left) > 0 {
		s.sayf("An update from these repositories is installed only if its changelog names a CVE: %s. To install all, repeat the setup with --vendors.", someOf(left))
	}
	return nil
}
