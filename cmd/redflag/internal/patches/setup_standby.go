package patches

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/durable"
	"redflag/internal/notify"
	"redflag/node/identity"
)

const (
	// standbyFile is the name of a cli.Standby. It outlasts the setup, so that a repeated one creates no further credential.
	standbyFile = "standby.json"
	// stagedStandbyCredential is in the stage only until standbyFile has it.
	stagedStandbyCredential = "standby-credential.json"
)

// standbyPath returns the place of standbyFile. A timer for another computer gets a standby credential of its own, because
// the credentials of the old timer are revoked after a move.
func (st stage) standbyPath() string {
	if st.local { // the stage is removed
		return filepath.Join(cli.ConfigDir(), standbyFile)
	}
	return st.path(standbyFile)
}

// preparedStandby says that the setup has written standbyFile.
type preparedStandby struct {
	// seemsInstalled means that the file is unchanged, and that a standby has used its credential. That standby may
	// still have older answers, or be gone.
	seemsInstalled bool
}

// prepareStandby writes the file for a standby with the same recipients, and names the standby in m.values.
func (m *mailStep) prepareStandby(ctx context.Context, s *setup) error {
	first, err := cli.ReadCredential(s.stage.path(stagedNotifyCredential))
	if err != nil || first.Key == nil {
		return err
	}
	path := s.stage.standbyPath()
	before, _ := os.ReadFile(path) // there is none the first time
	cred, err := s.standbyCredential(ctx, before, first.Cluster())
	if err != nil {
		return err
	}
	value := func(key string) string { return cmp.Or(config(m.values).text(key), m.current.text(key)) }
	content, err := json.MarshalIndent(cli.Standby{Credential: cred, Config: cli.StandbyConfig{
		For: first.Key.Operator, Mail: m.to, From: value("mail-from"), SMTP: value("smtp"), Severity: value("severity"),
	}}, "", "  ")
	if err != nil {
		return err
	}
	if err := durable.WriteFile(path, content, 0o600); err != nil {
		return err
	}
	m.values["standby"] = cred.Key.Operator
	receipt, _ := notify.ReceiptOf(ctx, s.client, cred.Key.Operator) // in doubt, the line is asked for again
	s.standby = &preparedStandby{seemsInstalled: receipt != nil && bytes.Equal(before, content)}
	return os.Remove(s.stage.path(stagedStandbyCredential))
}

// standbyCredential returns the credential in an earlier standbyFile if the cluster accepts it, and otherwise a new one.
func (s *setup) standbyCredential(ctx context.Context, earlierFile []byte, cluster string) (identity.Credential, error) {
	staged := s.stage.path(stagedStandbyCredential)
	var earlier cli.Standby
	_ = json.Unmarshal(earlierFile, &earlier) // a damaged file is replaced
	isOurs := earlier.Credential.Key != nil && earlier.Credential.Cluster() == cluster
	if isOurs && !s.stage.has(stagedStandbyCredential) {
		if err := cli.WriteCredential(staged, earlier.Credential); err != nil {
			return identity.Credential{}, err
		}
	}
	if err := s.ensureCredential(ctx, stagedStandbyCredential, "standby", api.OperatorViewer); err != nil {
		return identity.Credential{}, err
	}
	return cli.ReadCredential(staged)
}

// explainStandby prints the line that installs the standby.
func (s *setup) explainStandby(ctx context.Context) {
	if s.standby == nil {
		return
	}
	s.sayf("")
	lead := "next: "
	if s.standby.seemsInstalled {
		s.sayf("You have installed a standby notifier. If you have changed the answers about mail since, or replaced its server, run this line again:")
		lead = ""
	} else {
		s.sayf("Without a standby notifier, no mail is sent while the timer's computer is off. The line below installs or updates one.")
		s.sayf("The standby gets a viewer's credential and no signing key. But its server then has your mail password, if there is one, so use a mail account that can only send.")
	}
	host := "HOST"
	if server, err := url.Parse(s.client.Server()); err == nil && !cli.IsThisHost(ctx, server.Hostname()) {
		host = server.Hostname()
	} else {
		s.sayf("Replace HOST with a Linux computer that has redflag and is always on.")
	}
	s.sayf("  %s%s", lead, standbyLine(s.stage.standbyPath(), host))
}

// standbyLine has no secret, and works if sudo asks for a password.
func standbyLine(file, host string) string {
	scpHost := host
	if strings.Contains(host, ":") {
		scpHost = "[" + host + "]"
	}
	return fmt.Sprintf(`scp "%s" %s: && ssh -t %s sudo redflag notify install-service %s`, file, scpHost, host, standbyFile)
}
