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
	// standbyFile is the name of a cli.Standby beside the operator's credential. It stays there, so that a repeated setup
	// creates no further credential.
	standbyFile = "standby.json"
	// stagedStandbyCredential is in the stage only until standbyFile has it.
	stagedStandbyCredential = "standby-credential.json"
)

func standbyPath() string { return filepath.Join(cli.ConfigDir(), standbyFile) }

// prepareStandby writes the file for a standby with the same recipients, and names the standby in m.values.
func (m *mailStep) prepareStandby(ctx context.Context, s *setup) error {
	first, err := cli.ReadCredential(s.stage.path(stagedNotifyCredential))
	if err != nil || first.Key == nil {
		return err
	}
	before, _ := os.ReadFile(standbyPath()) // there is none the first time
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
	if err := os.MkdirAll(cli.ConfigDir(), 0o700); err != nil {
		return err
	}
	if err := durable.WriteFile(standbyPath(), content, 0o600); err != nil {
		return err
	}
	m.values["standby"] = cred.Key.Operator
	receipt, _ := notify.ReceiptOf(ctx, s.client, cred.Key.Operator) // in doubt, the line is printed again
	s.needsStandby = receipt == nil || !bytes.Equal(before, content)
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

// explainStandby prints the line that installs the standby, unless that runs with these answers already.
func (s *setup) explainStandby(ctx context.Context) {
	if !s.needsStandby {
		return
	}
	s.sayf("")
	s.sayf("No mail is sent while the timer's computer is off. The line below adds a standby notifier, which sends it then.")
	s.sayf("The standby gets a viewer's credential and no signing key. But its server then has your mail password, if there is one, so use a mail account that can only send.")
	host := "HOST"
	if server, err := url.Parse(s.client.Server()); err == nil && !cli.IsThisHost(ctx, server.Hostname()) {
		host = server.Hostname()
	} else {
		s.sayf("Replace HOST with a Linux computer that has redflag and is always on.")
	}
	s.sayf("  next: %s", standbyLine(standbyPath(), host))
}

// standbyLine has no secret, and works if sudo asks for a password.
func standbyLine(file, host string) string {
	scpHost := host
	if strings.Contains(host, ":") {
		scpHost = "[" + host + "]"
	}
	return fmt.Sprintf(`scp "%s" %s: && ssh -t %s sudo redflag notify install-service %s`, file, scpHost, host, standbyFile)
}
