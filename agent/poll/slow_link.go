package poll

import (
	"time"

	"redflag/api"
)

// Over a link with a slowRoundTrip, the log of a command waits for its end, or for logPause.
const (
	slowRoundTrip = 500 * time.Millisecond
	logPause      = 5 * time.Minute
)

// mayRest reports whether the next poll would only tell the progress of a download, and can wait. Nodes count
// a machine as online for three times poll.idle. An interval that an operator has set is kept.
func (p *Poller) mayRest() bool {
	settings := p.cfg.Limits.Settings()
	_, chosen := settings.Values[api.SettingPollDownloading]
	activity, _ := p.Executor.Activity()
	return activity == api.ActivityDownloading && !chosen && time.Since(p.answeredAt) < 2*settings.Duration(api.SettingPollIdle)
}

// logsWait reports whether the log should leave the link to a command. Many lines at once take fewer bytes.
func (p *Poller) logsWait(activity api.Activity) bool {
	works := activity == api.ActivityDownloading || activity == api.ActivityInstalling
	return works && time.Since(p.loggedAt) < logPause && p.client.Nodes.RoundTrip() >= slowRoundTrip
}
