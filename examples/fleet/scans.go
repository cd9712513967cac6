package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"time"

	"redflag/api"
)

// machineKind is what some machines of the fleet have in common.
type machineKind struct {
	Labels map[string]string `json:"labels"`
	// Stages has the states that these machines go through. Each ordered scan finds the next one, up to the last.
	Stages []stage `json:"stages"`
}

// stage is the state of a machine at one time.
type stage struct {
	Packages []api.Package `json:"packages"`
	Scan     api.Inventory `json:"scan"`

	changes api.PackageReport // since the stage before
}

// readKinds reads the file of --kinds.
func readKinds(path string) ([]machineKind, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var kinds []machineKind
	if err := json.Unmarshal(b, &kinds); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	for i, kind := range kinds {
		if len(kind.Stages) == 0 {
			return nil, fmt.Errorf("read %s: kind %d has no stages", path, i+1)
		}
		var before api.PackageLines
		for j := range kind.Stages {
			lines := api.NewPackageLines(kind.Stages[j].Packages)
			kind.Stages[j].changes = lines.Report(before)
			before = lines
		}
	}
	return kinds, nil
}

// scanner is the part of an agent that scans its machine. Without a kind it reports nothing.
type scanner struct {
	kind     *machineKind
	stage    int
	reported int       // number of stages whose packages the node has
	due      time.Time // of the next scheduled scan
}

// scan returns what a scan finds now.
func (s *scanner) scan(now time.Time) *api.Inventory {
	found := s.kind.Stages[s.stage].Scan
	found.At = now.UTC()
	found.Refreshed = found.At
	return &found
}

// orderedScan moves to the next stage, and returns its scan.
func (s *scanner) orderedScan(now time.Time) *api.Inventory {
	if s.kind == nil {
		return nil
	}
	s.stage = min(s.stage+1, len(s.kind.Stages)-1)
	return s.scan(now)
}

// scanIfDue adds a scheduled scan to the agent's reports. The first one is due at once.
func (a *agent) scanIfDue(now time.Time) {
	s := &a.scanner
	if s.kind == nil || now.Before(s.due) {
		return
	}
	pause := a.p.scanEvery
	if s.due.IsZero() { // the machines must not all scan together
		pause = rand.N(pause)
	}
	s.due = now.Add(pause)
	a.report(api.Report{State: api.StateSucceeded, Inventory: s.scan(now)})
}

// reportStages sends the changes of the machine's packages that the node lacks.
func (a *agent) reportStages(ctx context.Context) error {
	s := &a.scanner
	for s.kind != nil && s.reported <= s.stage {
		if err := a.link.Do(ctx, http.MethodPost, "/v1/inventory", s.kind.Stages[s.reported].changes, &api.PackageReceipt{}); err != nil {
			return err
		}
		s.reported++
	}
	return nil
}
