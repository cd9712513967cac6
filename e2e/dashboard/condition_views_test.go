//go:build linux

package dashboard

import (
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"mime/quotedprintable"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// viewer looks at a fleet as an operator does.
type viewer struct {
	*harness.Mesh
	browser *browser
}

type machines = []api.AgentCondition

// conditionViews has a row for each view, with the files that show conditions in it.
var conditionViews = []struct {
	name  string
	files []string
	check func(*viewer, machines)
}{
	{"agents", []string{"fleet/agents.go", "node/agents/"}, func(v *viewer, all machines) {
		v.shows(v.Run("agents"), all, `(?m)^{agent} .*  {words}  `)
		v.shows(v.Run("agents", "--csv"), all, `(?m)^{agent},.*,{code},`)
		for _, m := range all {
			v.shows(v.Run("agents", "--condition", string(m.Code)), machines{m}, `(?m)^{agent} +{words} .*{cause}`)
		}
	}},
	{"agents show", []string{"fleet/agents_show.go"}, func(v *viewer, all machines) {
		for _, m := range all {
			v.shows(v.Run("agents", "show", m.Agent), machines{m}, `(?m)^condition +{words}: {cause}\nsince `)
		}
	}},
	{"status", []string{"fleet/status", "cli/conditions.go"}, func(v *viewer, all machines) {
		text := strings.Join(strings.Fields(v.Run("status")), " ")
		v.shows(text, all, `^Needs attention.* Conditions .*\b{words}: 1\b`)
		v.shows(v.Run("status", "--json"), needingPerson(all), `"summary": "[^"]*{agent}`)
	}},
	{"health and events", []string{"fleet/events", "node/events/"}, func(v *viewer, all machines) {
		health, _, _ := v.Try("health")
		for _, text := range []string{health, v.Run("events")} {
			require.Regexp(v.T, `Needs attention: \d+ problems`, text)
		}
		var events []api.FleetEvent
		v.RunJSON(&events, "events")
		for _, e := range events {
			v.shows(v.Run("events", "show", fmt.Sprint(e.ID)), namedBy(all, e), `{agent} +{words}: `)
		}
	}},
	{"compliance", []string{"patches/compliance.go", "compliance/compliance.go"}, func(v *viewer, all machines) {
		text := v.Run("compliance")
		v.shows(text, all, `(?m)^{words}: 1 machine$`)
		v.shows(text, needingPerson(all), `(?m)^{words}: 1 machine\n  {agent}: {cause}\n  next: `)
	}},
	{"sites", []string{"fleet/sites", "node/sites/"}, func(v *viewer, all machines) {
		v.shows(v.Run("sites"), members(all), `(?m)^shop-of-{agent} .*  {words}: 1  `)
		v.shows(v.Run("sites", "--csv"), members(all), `(?m)^shop-of-{agent},.*,{words}: 1\r?$`)
		v.shows(v.Run("sites", "show", "shop-of-"+all[0].Agent), all[:1], `(?m)^conditions {words}: 1$`)
	}},
	{"patches fix", []string{"policy/fix_find.go", "patches/fix_print.go", "fix/Course.tsx"}, func(v *viewer, all machines) {
		lacking := only(all, func(m api.AgentCondition) bool { return m.Agent == conditionRows[api.ConditionNeedsUpdates].agent })
		text := v.Run("patches", "fix", "shop", "--to", "agent:"+lacking[0].Agent, "--dry-run", "--json")
		v.shows(text, lacking, `(?s)"agent": "{agent}".*"code": "{code}"`)
	}},
	{"report", []string{"compliance/report"}, func(v *viewer, all machines) {
		v.shows(v.get("/v1/report?format=csv"), all, `(?m)^condition,{agent},eu,{code},`)
		v.shows(v.get("/v1/report"), all, `<span>{agent}</span><td><span>{words}</span>`)
	}},
	{"metrics", []string{"node/metrics/"}, func(v *viewer, all machines) {
		v.shows(v.get("/metrics"), all, `(?m)^redflag_machines\{condition="{code}"\} 1$`)
	}},
	{"mail", []string{"internal/notify/"}, func(v *viewer, all machines) {
		var events []api.FleetEvent
		v.RunJSON(&events, "events")
		alerts, summary := v.mails()
		v.shows(summary, all, `{words}: 1 \({agent}\)`)
		for _, e := range events {
			v.shows(alerts, namedBy(all, e), `{agent} +{words}: `)
		}
	}},
	{"dashboard: overview and patches", []string{"overview/Fleet.tsx", "overview/Attention.tsx", "pages/Patches.tsx"}, func(v *viewer, all machines) {
		for _, path := range []string{"/", "/patches"} {
			v.browser.open(path)
			for _, m := range members(all) {
				if m.Code != api.ConditionUpToDate {
					v.browser.see(m.Code.Words() + ": 1")
				}
			}
			v.browser.see("1 of ")
			v.browser.until("no figure is green", `!document.querySelector(".rf-stat .rf-ok, .rf-answer .rf-ok")`)
		}
	}},
	{"dashboard: the picture of the sites", []string{"overview/Fleet.tsx"}, func(v *viewer, all machines) {
		v.browser.open("/")
		for _, m := range members(all) {
			v.browser.click("shop-of-" + m.Agent + ": 1 " + m.Code.Words())
			v.browser.seeRow(m.Agent, m.Code.Words())
			v.browser.see("1 of ")
			v.browser.click("Overview")
		}
	}},
	{"dashboard: agents", []string{"pages/Agents.tsx", "agents/AgentTable.tsx"}, func(v *viewer, all machines) {
		v.browser.open("/agents")
		for _, m := range all {
			v.browser.seeRow(m.Agent, m.Code.Words())
			isGreen := fmt.Sprintf(`[...document.querySelectorAll("tr")].some(r => r.innerText.includes(%q) && r.querySelector(".rf-ok"))`, m.Agent)
			require.Equal(v.T, fmt.Sprint(m.Code == api.ConditionUpToDate), v.browser.eval("String("+isGreen+")"), "whether %s is green", m.Agent)
		}
	}},
	{"dashboard: agent", []string{"pages/Agent.tsx"}, func(v *viewer, all machines) {
		const card = `document.querySelector('section[aria-label="Condition"]')`
		for _, m := range all {
			v.browser.open("/agents/" + m.Agent)
			v.browser.until(m.Agent+" has a condition", card)
			text := weekday.ReplaceAllString(v.browser.eval(card+".innerText"), "")
			v.shows(text, machines{m}, `Now\s*{words}\s*Cause\s*{cause}`)
		}
	}},
	{"dashboard: sites", []string{"sites/SiteTable.tsx", "pages/Site.tsx"}, func(v *viewer, all machines) {
		v.browser.open("/sites")
		for _, m := range members(all) {
			v.browser.seeRow("shop-of-"+m.Agent, m.Code.Words()+": 1")
		}
		v.browser.open("/sites/shop-of-" + all[0].Agent)
		v.browser.see(all[0].Code.Words() + ": 1")
	}},
	{"dashboard: compliance", []string{"patches/Compliance.tsx"}, func(v *viewer, all machines) {
		v.browser.open("/patches?tab=compliance")
		for _, m := range needingPerson(all) {
			v.browser.see(m.Agent + ": " + m.Cause)
		}
	}},
}

// weekday matches what a page puts before a time.
var weekday = regexp.MustCompile(`\b(Mon|Tue|Wed|Thu|Fri|Sat|Sun) `)

// noViews has the files that decide or define conditions.
var noViews = []string{"node/conditions/", "node/observations.go", "node/lifecycle.go", "ui/Condition.tsx"}

// showsConditions matches the code of a view. api.Conditions and Readiness.Conditions are about readiness.
var showsConditions = regexp.MustCompile(`api\.(Agent)?Condition(Group|Code)?\b|\ba\.Condition\b|\b([a-z]|figures|Machines)\.Conditions\b[^(]|/Condition'`)

// requireRowForEachView fails if a file of the product shows conditions, and no row names it.
func requireRowForEachView(t *testing.T) {
	t.Helper()
	known := slices.Clone(noViews)
	for _, view := range conditionViews {
		known = append(known, view.files...)
	}
	for _, dir := range []string{"cmd", "internal", "node", "policy"} {
		require.NoError(t, filepath.WalkDir(filepath.Join(harness.Repository, dir), func(path string, d fs.DirEntry, err error) error {
			require.NoError(t, err)
			if d.IsDir() && d.Name() == "node_modules" {
				return fs.SkipDir
			}
			isSource := slices.Contains([]string{".go", ".tsx"}, filepath.Ext(path)) && !strings.HasSuffix(path, "_test.go")
			if isSource && showsConditions.Match(harness.Must(os.ReadFile(path))) {
				require.True(t, slices.ContainsFunc(known, func(part string) bool { return strings.Contains(path, part) }), "%s needs a row in conditionViews", path)
			}
			return nil
		}))
	}
}

// shows requires that a text matches a pattern for each machine.
func (v *viewer) shows(text string, all machines, pattern string) {
	v.T.Helper()
	for _, m := range all {
		fill := strings.NewReplacer("{agent}", m.Agent, "{code}", string(m.Code), "{words}", m.Code.Words(), "{cause}", regexp.QuoteMeta(m.Cause))
		require.Regexp(v.T, fill.Replace(pattern), text)
	}
}

func only(all machines, keep func(api.AgentCondition) bool) machines {
	return slices.DeleteFunc(slices.Clone(all), func(m api.AgentCondition) bool { return !keep(m) })
}

func needingPerson(all machines) machines {
	return only(all, func(m api.AgentCondition) bool { return m.Code.NeedsPerson() })
}

func members(all machines) machines {
	return only(all, func(m api.AgentCondition) bool { return m.Code != api.ConditionRevoked })
}

func namedBy(all machines, e api.FleetEvent) machines {
	return only(all, func(m api.AgentCondition) bool { return slices.Contains(e.Agents, m.Agent) })
}

// get returns the body of a route that the CLI would save as a file, or does not read.
func (v *viewer) get(path string) string {
	client, err := api.LoadClient(v.Path("n1", "operator.json"))
	require.NoError(v.T, err)
	body, err := client.Raw(v.T.Context(), path, api.MaxBody)
	require.NoError(v.T, err)
	return string(body)
}

// mails returns what a new notifier sends: the open events at once, and a summary when the month has changed.
func (v *viewer) mails() (alerts, summary string) {
	dir := v.T.TempDir()
	sendmail, box := filepath.Join(dir, "sendmail"), filepath.Join(dir, "box")
	require.NoError(v.T, os.WriteFile(sendmail, []byte("#!/bin/sh\ncat >> "+box+"\n"), 0o700))
	poll := func() string {
		require.NoError(v.T, os.WriteFile(box, nil, 0o600))
		v.Run("notify", "--once", "--mail", "ops@example.invalid", "--sendmail", "sh "+sendmail, "--state-dir", filepath.Join(dir, "state"))
		text, _ := io.ReadAll(quotedprintable.NewReader(strings.NewReader(string(harness.Must(os.ReadFile(box))))))
		return string(text)
	}
	alerts = poll()
	path := harness.Must(filepath.Glob(filepath.Join(dir, "state", "*.json")))[0]
	var record map[string]json.RawMessage
	require.NoError(v.T, json.Unmarshal(harness.Must(os.ReadFile(path)), &record))
	record["month"] = json.RawMessage(`"2020-01"`)
	require.NoError(v.T, os.WriteFile(path, harness.Must(json.Marshal(record)), 0o600))
	return alerts, poll()
}
