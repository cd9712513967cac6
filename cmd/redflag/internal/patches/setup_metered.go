package patches

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

const siteLabel = "site"

// meteredStep gives a monthly allowance to sites that pay for their traffic. Other sites keep what they have.
type meteredStep struct {
	given      []string
	allowances []allowance
}

type allowance struct {
	layer api.SettingsLayer
	size  string
}

func (m *meteredStep) flags(f *pflag.FlagSet) {
	f.StringSliceVar(&m.given, "metered", nil, "monthly allowance of a site that pays for its traffic, as SITE=2GB or MACHINE=2GB; may be repeated (default: none)")
}

func (m *meteredStep) ask(ctx context.Context, s *setup) error {
	sites, err := api.List[api.Site](ctx, s.client, "/v1/sites", nil, 0)
	if err != nil {
		return err
	}
	var limited []string
	for _, site := range sites {
		if site.MonthlyLimit > 0 {
			limited = append(limited, site.Name)
		}
	}
	if len(limited) > 0 {
		s.sayf("These sites keep their allowance, unless you name them: %s", someOf(limited))
	}
	example := siteOf(s.agents[0])
	metered := cli.NamesOf(slices.DeleteFunc(slices.Clone(s.agents), isUnmetered), siteOf)
	if len(metered) > 0 {
		example = metered[0]
		s.sayf("These report a metered link: %s", someOf(metered))
	}
	return s.ask(ctx, question{
		text: "Monthly allowances for metered sites, such as " + example + "=2GB?",
		flag: "metered", given: strings.Join(m.given, ","), fallback: none,
		take: func(answer string) error { return m.take(ctx, s, answer) },
	})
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
	m.allowances = nil
	for _, item := range itemsOf(answer) {
		name, size, _ := strings.Cut(item, "=")
		_, err := api.ParseBytes(size)
		if err != nil || name == "" || api.BareSizeWarning(name, size) != "" {
			return api.Errorf(api.CodeInvalid, "%.80q is not an allowance", item).WithHint("write SITE=2GB without spaces, or SITE=0 to remove one")
		}
		layers, err := s.siteLayers(ctx, name)
		if err != nil {
			return err
		}
		for _, layer := range layers {
			m.allowances = append(m.allowances, allowance{layer, size})
		}
	}
	return nil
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
	for _, a := range m.allowances {
		if err := s.set(ctx, a.layer, api.SettingSiteMonthlyLimit, a.size); err != nil {
			return err
		}
	}
	return nil
}
