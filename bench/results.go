package main

import (
	"encoding/json"
	"errors"
	"os"

	"redflag/bench/row"
	"redflag/internal/base/durable"
)

const (
	resultsFile = "docs/benchmarks.json"
	pageFile    = "docs/benchmarks.md"
)

// results holds the measurements of all suites. Each has the machine that it ran
// on, because -only replaces single suites.
type results struct {
	Suites map[string]measured `json:"suites"`
}

// measured is the result of one suite.
type measured struct {
	Date    string    `json:"date"`
	Version string    `json:"version"`
	Machine string    `json:"machine"`
	Seconds float64   `json:"seconds"`
	Rows    []row.Row `json:"rows"`
}

func load(path string) (results, error) {
	r := results{Suites: map[string]measured{}}
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return r, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &r)
	}
	return r, err
}

func (r results) save() error {
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	if err := durable.WriteFile(resultsFile, append(b, '\n'), 0o644); err != nil {
		return err
	}
	for _, c := range charts {
		if picture, ok := r.svg(c); ok {
			if err := durable.WriteFile(c.path(), picture, 0o644); err != nil {
				return err
			}
		}
	}
	return durable.WriteFile(pageFile, r.page(), 0o644)
}

// lacking returns the IDs of the suites that were not measured from a commit.
func (r results) lacking(commit string) (ids []string) {
	for _, s := range suites {
		if m, ok := r.Suites[s.id]; !ok || m.Version != commit {
			ids = append(ids, s.id)
		}
	}
	return ids
}
