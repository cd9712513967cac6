package poll

import (
	"time"

	"redflag/api"
)

// Over a slow link, the log of a command waits for its end, or for logPause.
const logPause = 5 * time.Minute

// mayRest reports whether the next poll would only tell the progress of a download, and can wait. Nodes count
// a machine as offline after three times poll.idle, and rollouts after three times the interval that the node has
// named. An interval that an operator has set is kept.
func (p *Poller) mayRest(interval time.Duration) bool {
	settings := p.cfg.Limits.Settings()
	_, chosen := settings.Values[api.SettingPollDownloading]
	activity, _ := p.Executor.Activity()
	longest := min(interval, settings.Duration(api.SettingPollIdle)) * 5 / 2
	return activity == api.ActivityDownloading && !chosen && time.Since(p.answeredAt) < longest
}

// logsWait reports whether the log should leave the link to a command. Many lines at once take fewer bytes.
func (p *Poller) logsWait(activity api.Activity) bool {
	works := activity == api.ActivityDownloading || activity == api.ActivityInstalling
	return works && time.Since(p.loggedAt) < logPause && p.client.Nodes.SlowLink()
}
