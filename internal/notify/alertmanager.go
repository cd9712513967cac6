package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/internal/base/text"
)

const (
	pathAlerts = "/api/v2/alerts"
	// firingFor is how long an alert fires unless it is sent again. Alertmanager's default of five
	// minutes would report a problem as resolved only because this program has stopped.
	firingFor = 30 * 24 * time.Hour
	// briefFor is how long an alert fires for an event that was resolved before Alertmanager received it. It is
	// longer than the default group_interval, so that somebody is notified.
	briefFor = 10 * time.Minute
	// clockSkew is how far the end time of a resolved alert is backdated. Alertmanager ignores an earlier end time
	// unless that time has passed on its own clock.
	clockSkew = 5 * time.Minute
)

// Alertmanager keeps one alert firing in Prometheus' Alertmanager for each unresolved event.
type Alertmanager struct {
	url  secreturl.URL
	http *http.Client
}

// NewAlertmanager returns an Alertmanager. Its address may contain a user and a password.
func NewAlertmanager(address string) (*Alertmanager, error) {
	u, err := secreturl.Parse(strings.TrimSuffix(strings.TrimRight(address, "/"), pathAlerts))
	if err != nil || !u.IsHTTP() {
		return nil, api.Errorf(api.CodeInvalid, "the address of Alertmanager is not a URL").WithHint("write it like http://127.0.0.1:9093, and percent-encode special characters in a password")
	}
	return &Alertmanager{url: u, http: &http.Client{
		Timeout: 15 * time.Second,
		// A redirect turns the POST into a GET, which succeeds and delivers nothing.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// Name implements Destination.
func (a *Alertmanager) Name() string {
	return "Alertmanager " + a.url.Public().Host + a.url.Public().Path
}

// Batch implements Destination.
func (*Alertmanager) Batch() int { return 200 }

// Remind sends the alerts again: Alertmanager loses them when it restarts.
func (a *Alertmanager) Remind(ctx context.Context, unresolved []Notice) error {
	return a.Deliver(ctx, unresolved)
}

// Deliver implements Destination.
func (a *Alertmanager) Deliver(ctx context.Context, notices []Notice) error {
	var alerts []alert
	for i := range notices {
		alerts = append(alerts, alertsFor(&notices[i], time.Now())...)
	}
	body, err := json.Marshal(alerts)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, a.url.JoinPath(pathAlerts).Reveal().String(), bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := a.http.Do(req)
	if err != nil {
		return secreturl.Error(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		answer, _ := io.ReadAll(io.LimitReader(resp.Body, maxOutput))
		return fmt.Errorf("status %d, answer %q", resp.StatusCode, text.OneLine(string(answer)))
	}
	return nil
}

// alert is a postableAlert of Alertmanager's API. Its labels identify it, so they contain only the fields
// of an event that never change.
type alert struct {
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
	StartsAt    time.Time         `json:"startsAt"`
	EndsAt      time.Time         `json:"endsAt"`
}

func alertsFor(n *Notice, now time.Time) []alert {
	a := alert{
		Labels: map[string]string{
			"alertname": "RedFlagEvent", "cluster": n.Cluster, "event": strconv.FormatUint(n.ID, 10), "kind": string(n.Kind),
			"severity": string(n.Severity), "rollout": n.Rollout, "region": n.Region, "node": n.Node,
		},
		Annotations: map[string]string{"summary": n.Summary, "description": n.Advice, "state": string(n.State)},
		StartsAt:    n.OpenedAt, EndsAt: now.Add(firingFor),
	}
	maps.DeleteFunc(a.Labels, func(_, value string) bool { return value == "" })
	if n.State != api.EventResolved {
		return []alert{a}
	}
	// Send the end even if the record lacks the event: the process may have been killed right after delivering it.
	ended := a
	if ended.EndsAt = now.Add(-clockSkew); ended.StartsAt.After(ended.EndsAt) {
		ended.StartsAt = ended.EndsAt
	}
	if n.Update {
		return []alert{ended}
	}
	a.Labels, a.StartsAt, a.EndsAt = maps.Clone(a.Labels), now, now.Add(briefFor)
	a.Labels["past"] = "true"
	return []alert{ended, a}
}
