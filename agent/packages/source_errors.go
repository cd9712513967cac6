package packages

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	"redflag/agent/packages/lists"
	"redflag/internal/base/durable"
	"redflag/internal/base/secreturl"
	"redflag/internal/base/text"
)

const (
	// fileErrors holds the errors of the last refresh, if it had any.
	fileErrors = "errors"
	// maxError limits the error of one source, in bytes.
	maxError = 600
)

// refreshErrors is the content of fileErrors.
type refreshErrors struct {
	Ended   time.Time         `json:"ended"`
	Sources map[string]string `json:"sources"` // by name
}

// of returns the error of a source, or "" if that has confirmed its lists since.
func (e refreshErrors) of(s lists.Source) string {
	if s.Checked.After(e.Ended) {
		return ""
	}
	return e.Sources[s.Name]
}

func (m *Machine) readErrors() (last refreshErrors) {
	if m.own != nil {
		_ = durable.ReadJSON(filepath.Join(m.AgentLists, fileErrors), maxMissed, &last) // usually there is none
	}
	return last
}

// skipper is a package manager that silently skips the lists which it cannot read.
type skipper interface {
	// Unreadable returns its error for each such source, by name.
	Unreadable(ctx context.Context) map[string]string
}

// noteErrors records the result of a refresh for each source that it mentions or has missed.
func (m *Machine) noteErrors(result error, sources []lists.Source, open missed) error {
	path := filepath.Join(m.AgentLists, fileErrors)
	if result == nil {
		return os.RemoveAll(path)
	}
	found := refreshErrors{Ended: time.Now(), Sources: map[string]string{}}
	for _, s := range sources {
		reason := s.ErrorIn(result.Error())
		if _, isMissed := open[s.Name]; isMissed || reason != "" {
			found.Sources[s.Name] = brief(cmp.Or(reason, result.Error()))
		}
	}
	return durable.WriteJSON(path, found)
}

// sourcesOf returns the sources of a manager with their errors.
func (m *Machine) sourcesOf(ctx context.Context, manager *Manager) ([]lists.Source, error) {
	sources, err := manager.Lists(ctx)
	if err != nil {
		return nil, err
	}
	last := m.readErrors()
	var unreadable map[string]string
	if s, ok := manager.Scanner.(skipper); ok {
		unreadable = s.Unreadable(ctx)
	}
	for i := range sources {
		s := &sources[i]
		s.Error = cmp.Or(s.Error, last.of(*s), brief(unreadable[s.Name]))
		if s.Missed && s.Error == "" {
			s.Error = "the last refresh has missed it; apt-get update on the machine says why"
		}
	}
	return sources, nil
}

// brief returns the beginning of a package manager's output as one line without secrets.
func brief(output string) string {
	return text.Head(strings.Join(strings.Fields(secreturl.Redact(output)), " "), maxError)
}
