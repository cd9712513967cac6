package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
)

// vulnerability is an entry of the database whose code is in the binary.
type vulnerability struct {
	id, summary            string
	module, version, fixed string
}

func (v vulnerability) String() string {
	return fmt.Sprintf("%s in %s %s (fixed in %s): %s", v.id, v.module, v.version, cmp.Or(v.fixed, "no version"), v.summary)
}

// message is one object of govulncheck's output. An entry of the database comes before its findings.
type message struct {
	Entry *struct {
		ID      string `json:"id"`
		Summary string `json:"summary"`
	} `json:"osv"`
	Finding *struct {
		ID    string `json:"osv"`
		Fixed string `json:"fixed_version"`
		// Trace begins with the vulnerable code. Function is empty if the binary only has other parts of the module.
		Trace []struct {
			Module   string `json:"module"`
			Version  string `json:"version"`
			Function string `json:"function"`
		} `json:"trace"`
	} `json:"finding"`
}

// readReport returns each vulnerability that would make govulncheck fail, once.
func readReport(report io.Reader) ([]vulnerability, error) {
	var found []vulnerability
	summaries := map[string]string{}
	for decoder := json.NewDecoder(report); ; {
		var m message
		if err := decoder.Decode(&m); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		if m.Entry != nil {
			summaries[m.Entry.ID] = m.Entry.Summary
		}
		if m.Finding == nil || len(m.Finding.Trace) == 0 {
			continue
		}
		code := m.Finding.Trace[0]
		v := vulnerability{id: m.Finding.ID, summary: summaries[m.Finding.ID], module: code.Module, version: code.Version, fixed: m.Finding.Fixed}
		if code.Function != "" && !slices.Contains(found, v) {
			found = append(found, v)
		}
	}
	// A report lists the entries for all versions of the binary's modules, and the standard library alone has many.
	if len(summaries) == 0 {
		return nil, errors.New("it names no entry of the database, so nothing was checked")
	}
	return found, nil
}
