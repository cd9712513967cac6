package presence

import "redflag/api"

// lostAfterEndsWait reports whether the wait for an outage is switched off in the only way that version 1.1.0 offered:
// with a value of rollout.lost_after below its default. A value of rollout.outage_wait overrides that.
func lostAfterEndsWait(settings api.Settings) bool {
	usual := api.Settings{}.Duration(api.SettingLostAfter)
	return settings.Values[api.SettingOutageWait] == "" && settings.Duration(api.SettingLostAfter) < usual
}
