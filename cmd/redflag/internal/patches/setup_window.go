package patches

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/pflag"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// windowHours are the hours of a window for which the operator names none.
const windowHours = "02:00-05:00"

// windowStep sets when the machines other than the canaries may change.
type windowStep struct{ given, chosen string }

func (w *windowStep) flags(f *pflag.FlagSet) {
	f.StringVar(&w.given, "window", "", "when machines other than a named canary may install and reboot (default: daily 02:00-05:00 in your time zone; if some machines are in other time zones, each machine uses its local time)")
}

func (w *windowStep) ask(ctx context.Context, s *setup) error {
	zone := fleetZone(s.agents, s.zone)
	fallback := cmp.Or(api.WindowsWithZone(s.setting(clusterLayer, api.SettingWindows), "UTC"), "daily "+windowHours+" "+zone)
	return s.ask(ctx, question{
		intro: "Write DAYS HH:MM-HH:MM, such as: weekdays 04:00-06:00, weekends 20:00-23:00, or tue,thu 22:00-04:00.",
		text:  "When may the others install and reboot?", flag: "window", given: w.given, fallback: fallback,
		take: func(answer string) (err error) {
			w.chosen = answer
			if answer != fallback {
				w.chosen, err = completeWindows(answer, windowHours, zone)
			}
			if cli.LacksZone([]string{w.chosen}) {
				return s.noZone
			}
			s.windows = w.chosen
			s.echoWindows(w.chosen)
			return err
		},
	})
}

func (w *windowStep) apply(ctx context.Context, s *setup) error {
	return s.set(ctx, clusterLayer, api.SettingWindows, w.chosen)
}

// fleetZone returns the zone in which it is night for the machines. UTC says nothing about where a machine stands.
func fleetZone(agents []api.Agent, own string) string {
	for _, a := range agents {
		if a.Presence != nil && !isOneOf(a.Presence.Machine.Zone, "", "utc", "etc/utc", strings.ToLower(own)) {
			return api.ZoneLocal
		}
	}
	return own
}
