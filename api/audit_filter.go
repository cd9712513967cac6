package api

import (
	"strings"
	"time"
)

// AuditFilter selects records of the audit log. An empty field matches every record.
type AuditFilter struct {
	Who    string // part of the caller's name
	Action string // part of the action, or of its description
	Since  time.Time
}

// Matches reports whether the filter selects a record.
func (f AuditFilter) Matches(r *AuditRecord) bool {
	return !r.At.Before(f.Since) && strings.Contains(r.Who, f.Who) &&
		(strings.Contains(r.Action, f.Action) || strings.Contains(r.Words(), f.Action))
}
