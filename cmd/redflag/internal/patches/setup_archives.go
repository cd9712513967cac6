package patches

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"redflag/api"
)

// publicArchives has the archive of snapshots of each distribution.
var publicArchives = map[string]string{
	"debian": "https://snapshot.debian.org",
	"ubuntu": "https://snapshot.ubuntu.com/ubuntu",
}

// archivesStep lets the nodes fetch installed versions from archives of snapshots. An archive learns which outdated
// packages the fleet has, so the operator must name it.
type archivesStep struct {
	given []string
	urls  []string
}

func (a *archivesStep) flags(f *pflag.FlagSet) {
	f.StringSliceVar(&a.given, "archives", nil, "archives of old package versions, which nodes use to make smaller downloads (deltas): debian, ubuntu, URLs or none (default: no change)")
}

func (a *archivesStep) ask(ctx context.Context, s *setup) error {
	current := answerOf(itemsOf(s.setting(clusterLayer, api.SettingMirrorArchives)))
	if len(a.given) == 0 && s.terminal() == nil { // a script need not answer this question
		return a.take(current)
	}
	return s.ask(ctx, question{
		intro: "With your distribution's archive of old package versions, machines download much less on the first patch day. However, whoever runs the archive can see which packages you need to update.",
		text:  "Which archive may the node use: debian, ubuntu or a URL?",
		flag:  "archives", given: strings.Join(a.given, ","), fallback: current,
		take: a.take,
	})
}

func (a *archivesStep) take(answer string) error {
	a.urls = itemsOf(answer)
	for i, name := range a.urls {
		if public, ok := publicArchives[strings.ToLower(name)]; ok {
			a.urls[i] = public
		}
	}
	return api.CheckSetting(api.SettingMirrorArchives, strings.Join(a.urls, ","))
}

func (a *archivesStep) apply(ctx context.Context, s *setup) error {
	allowed := itemsOf(s.settings.Get(api.SettingMirrorOrigins))
	var hosts []string
	for _, address := range a.urls {
		u, err := url.Parse(address)
		if err != nil {
			return err
		}
		if host := api.OriginOf(u); !slices.Contains(allowed, host) {
			hosts = append(hosts, host)
		}
	}
	if len(hosts) > 0 {
		if err := changeOrigins(s.cmd, s.client, "", hosts, nil); err != nil {
			return err
		}
	}
	return s.set(ctx, clusterLayer, api.SettingMirrorArchives, strings.Join(a.urls, ","))
}
