package demo

import (
	"context"
	"net/http"
	"time"

	"redflag/api"
)

const (
	tonightID  = "demo-tonight"
	poolTaskID = "demo-logs"
	// visitLimit bounds each step of prepareVisit.
	visitLimit = 90 * time.Second
)

// poolLabels are those that the setting pool.members selects by default.
var poolLabels = map[string]string{"pool": "server"}

// prepareVisit uses the parts of the product that the chapters leave idle, so that each page of the dashboard has
// something to show. The demo goes on if a step fails. scanned says that a scan of this machine works.
func (m *Mesh) prepareVisit(ctx context.Context, scanned bool) {
	steps := []func(context.Context) error{m.runPoolTask, m.fillPackageCache, m.planTonight}
	if scanned {
		steps = append(steps, m.scanOthers)
	}
	for _, step := range steps {
		limited, cancel := context.WithTimeout(ctx, visitLimit)
		err := step(limited)
		cancel()
		if err != nil && ctx.Err() == nil {
			m.Say("a step has failed, so the dashboard shows less: %v", err)
		}
	}
}

// runPoolTask has the pool choose one of its agents, which sends its log to the cluster.
func (m *Mesh) runPoolTask(ctx context.Context) error {
	var task api.PoolTask
	if err := m.client.Do(ctx, http.MethodPost, "/v1/pool/tasks", api.PoolTaskRequest{ID: poolTaskID, Kind: api.KindCollectLogs}, &task); err != nil {
		return err
	}
	r, err := m.awaitRollout(ctx, task.Rollout)
	if err == nil {
		m.Say("the pool (agents that run tasks for the cluster) gave %s the task %s; it is %s", task.Agent, task.Kind, r.Outcome())
	}
	return err
}

// planTonight leaves the second version waiting for a maintenance window, at the sites that do not have it.
func (m *Mesh) planTonight(ctx context.Context) error {
	text := time.Now().AddDate(0, 0, 1).Format(time.DateOnly) + " 02:00-04:00 " + api.ZoneLocal
	window, err := api.ParseWindow(text)
	if err != nil {
		return err
	}
	var to api.Selector
	for _, region := range regions {
		if siteOf[region] != MeteredSite {
			to.Regions = append(to.Regions, region)
		}
	}
	next := api.Artifact{Name: Artifact, Version: NextVersion}
	r, err := m.startInstall(ctx, tonightID, next, to, api.Plan{Windows: []api.Window{window}})
	if err == nil {
		m.Say("the other %d agents get %s %s in tonight's maintenance window, %s time", r.Agents, Artifact, NextVersion, text)
	}
	return err
}
