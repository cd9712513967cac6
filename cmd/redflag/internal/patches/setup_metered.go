package patches

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/net/meter"
)

const siteLabel = "site"

// looseDataCap captures the number and the unit in what follows a name, as in "ship = 2 GB a month".
var looseDataCap = regexp.MustCompile(`(?i)(?:\s*[=:]\s*|\s+)([\d.]+)\s*([kmgt]i?b)s?\b(?:\s*(?:/|per|a)\s*month)?`)

// meteredStep gives a monthly allowance to sites that pay for their traffic. Other sites keep what they have.
type meteredStep struct {
	given    []string
	sites    []api.Site
	dataCaps []dataCap
	// capped says by name whether a site has a data cap once the answer is applied.
	capped map[string]bool
	// apart are the machines that have a link of their own, and become a site of their own.
	apart []string
}

type dataCap struct {
	layer api.SettingsLayer
	size  string
}

func (m *meteredStep) flags(f *pflag.FlagSet) {
	f.StringSliceVar(&m.given, "metered", nil, "monthly data cap of a site with a metered link, as SITE=2GB or MACHINE=2GB; may be repeated (default: none)")
}

func (m *meteredStep) ask(ctx context.Context, s *setup) error {
	sites, err := api.List[api.Site](ctx, s.client, "/v1/sites", nil, 0)
	if err != nil {
		return err
	}
	m.sites = sites
	fallback := none
	var limited []string
	for _, site := range sites {
		if site.MonthlyLimit > 0 {
			limited = append(limited, site.Name+"="+meter.Format(site.MonthlyLimit))
		}
	}
	if len(limited) > 0 {
		fallback = "keep"
		s.sayf("These sites keep their data cap, unless you enter a new cap for them: %s", someOf(limited))
	}
	example := siteOf(s.agents[0])
	metered := cli.NamesOf(slices.DeleteFunc(slices.Clone(s.agents), isUnmetered), siteOf)
	if len(metered) > 0 {
		example = metered[0]
		s.sayf("These sites or machines report a metered link: %s", someOf(metered))
	}
	err = s.ask(ctx, question{
		intro: "A data cap covers a whole site: the machines that share a link. To remove a cap, enter SITE=unlimited.",
		text:  "Monthly data caps for metered sites, such as " + example + "=2GB?",
		flag:  "metered", given: strings.Join(m.given, ","), fallback: fallback,
		take: func(answer string) error { return m.take(ctx, s, answer) },
	})
	s.metered = len(metered) > 0 || slices.Contains(slices.Collect(maps.Values(m.capped)), true)
	return err
}

func siteOf(a api.Agent) string { return cmp.Or(a.Labels[siteLabel], a.ID) }

func isUnmetered(a api.Agent) bool {
	if a.Presence == nil || a.Presence.Readiness == nil {
		return true
	}
	metered := a.Presence.Readiness.Metered
	return metered == nil || !*metered
}

func (m *meteredStep) take(ctx context.Context, s *setup, answer string) error {
	m.dataCaps = nil
	m.apart = nil
	m.capped = map[string]bool{}
	for _, site := range m.sites {
		m.capped[site.Name] = site.MonthlyLimit > 0
	}
	if isOneOf(answer, "keep") {
		return nil
	}
	answer = looseDataCap.ReplaceAllString(strings.ReplaceAll(answer, " = ", "="), "=$1$2")
	spec, _ := api.Spec(api.SettingSiteMonthlyLimit)
	for _, item := range itemsOf(answer) {
		name, size, _ := strings.Cut(item, "=")
		if api.CheckSetting(spec.Key, size) != nil || spec.RefuseZero(size) != nil || name == "" || api.BareSizeWarning(name, size) != "" {
			return api.Errorf(api.CodeInvalid, "%.80q is not a data cap", item).WithHint("write SITE=2GB, or SITE=unlimited to remove a site's data cap")
		}
		name = m.knownName(s, name)
		m.capped[name] = !spec.IsNoDataCap(spec.Portable(size))
		layers, err := s.siteLayers(ctx, name)
		if err != nil {
			return err
		}
		if err := m.explain(ctx, s, name); err != nil {
			return err
		}
		for _, layer := range layers {
			m.dataCaps = append(m.dataCaps, dataCap{layer, size})
		}
	}
	return nil
}

// knownName returns the cluster's spelling of a site or a machine.
func (m *meteredStep) knownName(s *setup, name string) string {
	known := s.machineID(name)
	for _, site := range m.sites {
		if site.Name == name {
			return name
		}
		if strings.EqualFold(site.Name, name) {
			known = site.Name
		}
	}
	return known
}

// explain says what the allowance of a site or a machine covers. A machine may have a link of its own, which only a person knows.
func (m *meteredStep) explain(ctx context.Context, s *setup, name string) error {
	site, err := m.find(ctx, s, name)
	if err != nil || site.Name == "" {
		return err
	}
	unlabelled := slices.ContainsFunc(s.agents, func(a api.Agent) bool { return a.ID == name && a.Labels[siteLabel] == "" })
	ownLink := name + " is in the same network as other machines. Is it the only machine that uses its metered link?"
	if unlabelled && site.Machines > 1 && s.agrees(ctx, ownLink) {
		m.apart = append(m.apart, name)
		s.sayf("  %s becomes a site of its own, with that data cap", name)
	} else {
		s.sayf("  %s: the data cap is for the whole site %s, with %s", name, site.Name, cli.Counted(site.Machines, "machine"))
	}
	if m.capped[name] && site.MonthlyLimit == 0 { // a cap that exists may always be changed
		return s.checkNoVoter(ctx, name, site.Nodes)
	}
	return nil
}

// checkNoVoter refuses an answer that the cluster would refuse only after the setup has begun its changes.
func (s *setup) checkNoVoter(ctx context.Context, name string, nodesAtSite []string) error {
	if len(nodesAtSite) == 0 {
		return nil
	}
	var nodes []api.Node
	if err := s.get(ctx, "/v1/nodes", &nodes); err != nil {
		return err
	}
	for _, n := range nodes {
		if !n.NonVoter && slices.Contains(nodesAtSite, n.ID) {
			return api.Errorf(api.CodeInvalid, "a data cap would not hold for %s: the voting node %s is in its network", name, n.ID).
				WithHint("restart that node with --non-voter, or set the cap once the machines are behind their metered link")
		}
	}
	return nil
}

// find returns the site that has a name, or a machine of that name. Without one it returns the zero value.
func (m *meteredStep) find(ctx context.Context, s *setup, name string) (api.Site, error) {
	if i := slices.IndexFunc(m.sites, func(site api.Site) bool { return site.Name == name }); i >= 0 {
		return m.sites[i], nil
	}
	for _, site := range m.sites {
		var detail api.SiteDetail
		err := s.get(ctx, "/v1/sites/"+url.PathEscape(site.Name), &detail)
		if err != nil || slices.Contains(detail.Agents, name) {
			return site, err
		}
	}
	return api.Site{}, nil
}

// siteLayers returns where the settings of a site belong: on its label, or else on its machines.
func (s *setup) siteLayers(ctx context.Context, name string) (layers []api.SettingsLayer, err error) {
	if slices.ContainsFunc(s.agents, func(a api.Agent) bool { return a.Labels[siteLabel] == name }) {
		return []api.SettingsLayer{labelLayer(siteLabel, name)}, nil
	}
	if slices.ContainsFunc(s.agents, func(a api.Agent) bool { return a.ID == name }) {
		return []api.SettingsLayer{{Kind: api.LayerAgent, Name: name}}, nil
	}
	var site api.SiteDetail
	err = s.get(ctx, "/v1/sites/"+url.PathEscape(name), &site)
	for _, id := range site.Agents {
		layers = append(layers, api.SettingsLayer{Kind: api.LayerAgent, Name: id})
	}
	return layers, err
}

func (m *meteredStep) apply(ctx context.Context, s *setup) error {
	for _, id := range m.apart {
		if err := s.label(ctx, id, api.LabelRequest{Set: map[string]string{siteLabel: id}}); err != nil {
			return err
		}
		s.sayf("%s now has the label %s=%s, which makes it a site of its own: other machines no longer count towards its data cap", id, siteLabel, id)
	}
	for _, a := range m.dataCaps {
		if err := s.set(ctx, a.layer, api.SettingSiteMonthlyLimit, a.size); err != nil {
			return err
		}
	}
	return nil
}
