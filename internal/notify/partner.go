package notify

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"redflag/api"
	"redflag/internal/base/telemetry"
)

// Two notifiers that mail the same recipients can be partners: the first one, and its standby. This file decides which
// of them mails an event. Each tells the cluster how far it has mailed, in a receipt.
//
//   - The first mails at once. It looks at its standby's receipt only after it was out of work itself, so a stolen server
//     cannot talk it out of a mail while it runs.
//   - The standby mails what has not appeared in the first one's receipt within standbyWait, whatever the reason.
//
// A receipt that is missing, unreadable or for other recipients covers nothing, because twice is better than never.

const (
	// standbyWait is how long a standby leaves a mail to its partner. It exceeds longestGathering and deliveryTimeout together.
	standbyWait = 5 * time.Minute
	// outOfWork is the time without a successful poll after which the standby may have mailed something.
	outOfWork = standbyWait - time.Minute
)

func (r *relay) hasPartner() bool {
	_, isMail := r.to.(*Mail)
	return isMail && r.cfg.Partner != ""
}

// noteWork records the outcome of a poll.
func (r *relay) noteWork(failure error) {
	if failure == nil && r.gathered == 0 {
		r.workedAt = time.Now().UTC() // without the monotonic clock, which stands still in sleep
	}
}

// receipt says how far the recipients have got their mails.
func (r *relay) receipt() api.MailReceipt {
	rec := r.record
	own := api.MailReceipt{To: digest(r.to.Name() + " " + string(r.cfg.Severity)), Start: rec.Start}
	if r.read != nil {
		own.Seq = rec.Seq
	}
	for _, n := range rec.Refused {
		if n.Seq > 0 {
			own.Seq = min(own.Seq, n.Seq-1)
		}
	}
	if !rec.Reminded.IsZero() {
		own.Reminded = rec.Reminded.Unix()
	}
	return own
}

// ReceiptOf returns how far the notifier with the credential of an operator has mailed, or nil if it has not said so.
func ReceiptOf(ctx context.Context, c *api.Client, operator string) (*api.MailReceipt, error) {
	var list api.EventList
	err := c.Do(ctx, http.MethodGet, "/v1/events?state=open&limit=1&partner="+url.QueryEscape(operator), nil, &list)
	return list.Partner, err
}

// partnersReceipt returns the receipt that this relay may rely on, which is often empty.
func (r *relay) partnersReceipt(ctx context.Context, c *api.Client) api.MailReceipt {
	hasWorkedThroughout := time.Since(r.workedAt).Abs() < outOfWork
	if !r.hasPartner() || (hasWorkedThroughout && !r.cfg.Standby) {
		return api.MailReceipt{}
	}
	theirs, err := ReceiptOf(ctx, c, r.cfg.Partner)
	if err != nil && ctx.Err() == nil {
		r.cfg.Logger.Warn("what the other notifier has mailed is not known", telemetry.KeyError, err)
	}
	if err != nil || theirs == nil || theirs.To != r.receipt().To {
		return api.MailReceipt{}
	}
	return *theirs
}

// withoutPartners records the first of the news as delivered, as far as the partner has mailed them, and returns the rest.
func (r *relay) withoutPartners(ctx context.Context, c *api.Client, news []api.FleetEvent) []api.FleetEvent {
	if len(news) == 0 {
		return news
	}
	theirs := r.partnersReceipt(ctx, c)
	for len(news) > 0 && covers(&theirs, &news[0]) && !r.record.isRefused(news[0]) {
		e := &news[0]
		r.record.note(e)
		r.record.noteToldAt(e, e.ChangedAt)
		r.record.NewsSince = time.Time{}
		r.cfg.Logger.Info("event was mailed by the other notifier", "to", r.to.Name(), "event", e.ID, "kind", string(e.Kind), "state", string(e.State))
		news = news[1:]
	}
	return news
}

func covers(receipt *api.MailReceipt, e *api.FleetEvent) bool {
	wasHistory := e.State == api.EventResolved && e.Seq <= receipt.Start
	return e.Seq <= receipt.Seq && !wasHistory
}

// notePartnersReminders lets the week until the next reminder begin with the partner's last one.
func (r *relay) notePartnersReminders(ctx context.Context, c *api.Client) {
	reminded := time.Unix(r.partnersReceipt(ctx, c).Reminded, 0).UTC()
	if time.Until(reminded) > standbyWait { // no clock differs that much
		return
	}
	for key, e := range r.record.Unresolved {
		if e.ID != 0 && reminded.After(r.record.Told[key]) {
			r.record.noteToldAt(&e, reminded)
		}
	}
}

// standsBy reports whether due mail is still left to the partner. since holds the beginning of that wait.
func (r *relay) standsBy(since *time.Time, due []api.FleetEvent) bool {
	if !r.hasPartner() || !r.cfg.Standby || len(due) == 0 {
		*since = time.Time{}
		return false
	}
	if since.IsZero() {
		*since = time.Now().UTC()
	}
	return time.Since(*since).Abs() < standbyWait
}

const (
	// checkEvery is how often a standby tries its mail server, and recheckEvery how often after a failure. Providers lock
	// an account after many failed logins.
	checkEvery   = 24 * time.Hour
	recheckEvery = time.Hour
)

// serverCheck is the outcome of Mail.Check.
type serverCheck struct {
	at  time.Time
	err error
}

// checkMailServer returns why a standby could not mail. It may send nothing for years, and a changed password must
// not first show on the day on which it is needed.
func (r *relay) checkMailServer(ctx context.Context) error {
	m, isMail := r.to.(*Mail)
	if !isMail || !r.cfg.Standby {
		return nil
	}
	every := checkEvery
	if r.mailServer.err != nil {
		every = recheckEvery
	}
	if time.Since(r.mailServer.at).Abs() >= every {
		r.mailServer = serverCheck{at: time.Now().UTC(), err: m.Check(ctx)}
	}
	return r.mailServer.err
}
