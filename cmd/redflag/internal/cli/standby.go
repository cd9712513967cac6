package cli

import "redflag/node/identity"

// Standby is the file that redflag patches setup writes for redflag notify install-service. It names no program,
// because root installs it.
type Standby struct {
	Credential identity.Credential `json:"credential"`
	Config     StandbyConfig       `json:"config"`
}

// StandbyConfig has the flags of a standby notifier.
type StandbyConfig struct {
	For      string   `json:"standby_for" yaml:"standby-for"`
	Mail     []string `json:"mail" yaml:"mail"`
	From     string   `json:"mail_from,omitempty" yaml:"mail-from,omitempty"`
	SMTP     string   `json:"smtp,omitempty" yaml:"smtp,omitempty"` // may contain a password
	Severity string   `json:"severity,omitempty" yaml:"severity,omitempty"`
}
