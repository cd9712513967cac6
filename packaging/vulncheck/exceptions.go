package main

import (
	"encoding/json"
	"fmt"
	"os"
)

// exception accepts one vulnerability in one version of a module.
type exception struct {
	ID      string `json:"id"`
	Module  string `json:"module"`
	Version string `json:"version"`
	Reason  string `json:"reason"`
	// Tests show that the vulnerability does no harm. Each has the form DIRECTORY.TestName.
	Tests []string `json:"tests"`
}

func readExceptions(file string) ([]exception, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var all []exception
	if err := json.Unmarshal(text, &all); err != nil {
		return nil, err
	}
	for _, e := range all {
		if e.Reason == "" || len(e.Tests) == 0 {
			return nil, fmt.Errorf("the exception for %s needs a reason and tests", e.ID)
		}
	}
	return all, nil
}

func (v vulnerability) isExceptedBy(e exception) bool {
	return e.ID == v.id && e.Module == v.module && e.Version == v.version
}
