package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	"redflag/agent"
	"redflag/agent/host/service"
	"redflag/agent/poll"
	"redflag/agent/status"
	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/durable"
	"redflag/internal/wire/waits"
)

func newAgentStatus() *cobra.Command {
	var dataDir string
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the status of this machine, even when it is offline",
		Long: `Show the status of this machine, even when it is offline.

The running agent says when a node has last answered, how many security updates are missing,
when the machine may change, and what it is doing. No credential is needed. If the agent is stopped,
the command says so, and shows what it last knew.

The exit code is 0 whenever there is a status to show. Scripts read "problems" of --json.`,
		Example: "  sudo redflag agent status",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := agent.ReadStatus(cmd.Context(), dataDir)
			if err != nil {
				return explainNoStatus(dataDir, err)
			}
			return cli.Print(cmd, machineStatus{s, machineProblems(s, time.Now())}, func(m machineStatus) error {
				return cli.PrintOverview(cmd.OutOrStdout(), cli.Verdict(m.Problems), machineFacts(s), m.Problems)
			})
		},
	}
	cmd.Flags().StringVar(&dataDir, "data-dir", service.DefaultDataDir, "data directory of the agent")
	cli.AddJSONFlag(cmd)
	return cmd
}

type machineStatus struct {
	*status.Status
	Problems []cli.Problem `json:"problems"`
}

func explainNoStatus(dataDir string, err error) error {
	_, errDir := os.Stat(dataDir)
	switch {
	case errors.Is(err, fs.ErrPermission):
		return api.Errorf(api.CodeDenied, "only root or an administrator may read the agent's status").WithHint("sudo redflag agent status")
	case errors.Is(errDir, fs.ErrNotExist):
		return api.Errorf(api.CodeNotFound, "no agent has run with the data directory %s", dataDir).
			WithHint("enrol this machine, or give the agent's --data-dir; to see the status of the whole fleet instead, run redflag status")
	case durable.ReadOnly(dataDir):
		return api.Errorf(api.CodeUnavailable, "%s", poll.ReadOnly)
	}
	return api.Errorf(api.CodeUnavailable, "the agent does not answer; it may be starting, or not yet enrolled: %v", err).
		WithHint("look at its service: systemctl status %s", service.Name)
}

func machineProblems(s *status.Status, now time.Time) []cli.Problem {
	problems := []cli.Problem{}
	add := func(summary, advice string) {
		problems = append(problems, cli.Problem{Summary: summary, Advice: advice})
	}
	const checkDisk = "check the disk of this machine"
	if s.Error != "" {
		add("the agent cannot read its journal (the file in which it records its jobs): "+s.Error, checkDisk)
	}
	if s.Stopped {
		add("the agent is not running, so this machine gets no updates",
			"sudo systemctl start "+service.Name+"; if it stops again, read why: sudo journalctl -u "+service.Name)
		return problems
	}
	ready := cmp.Or(s.Readiness, &api.Readiness{})
	if trouble := cmp.Or(ready.Degraded, ready.Damage); trouble != "" {
		add(trouble, checkDisk)
	}
	switch {
	case s.Contact.Error != "":
		add("no contact with the cluster: "+s.Contact.Error, "check the network, or tell the operator; the agent keeps trying, and reports its results when a node answers")
	case s.Contact.At.IsZero():
		add("no node has answered since the agent started", "repeat this command in a few minutes")
	}
	if c := s.LastChange; c != nil && c.State != api.StateSucceeded {
		add(c.What+" has not succeeded: "+c.Detail, "an operator can see the details with: redflag commands show "+c.ID)
	}
	if ready.MayNotPatch && s.Scan != nil && s.Scan.Security > 0 {
		add("security updates are missing, and the agent is not allowed to patch this machine", waits.AllowPatching)
	}
	if s.Scan == nil {
		add("this machine has no scan result, so it is unknown which updates are missing", "an operator can start a scan with: redflag patches scan --to agent:"+s.Agent)
	} else if blind := s.Scan.BlindAt(now); blind.Cause != "" {
		add("more security updates may be missing than the last scan shows: "+blind.Reason, "an operator can see the details with: redflag compliance --select agent:"+s.Agent)
	}
	return problems
}

func machineFacts(s *status.Status) []cli.Fact {
	var facts []cli.Fact
	add := func(name, text string) { facts = append(facts, cli.Fact{Name: name, Text: text}) }
	if s.Stopped {
		add("Agent", "not running")
	} else {
		add("Machine", fmt.Sprintf("%s, agent %s", machineText(s.Agent, s.Region), s.Version))
		add("Last contact", contactText(s.Contact))
	}
	add("Security updates", scanSummaryText(s.Scan))
	if s.Scan != nil && s.Scan.Restart() != "" {
		add("Needs a reboot", s.Scan.Restart())
	}
	if !s.Stopped {
		add("Window", cmp.Or(s.Closed.In(time.Local), "open"))
	}
	for _, b := range cmp.Or(s.Readiness, &api.Readiness{}).Blocked {
		if b.Gate == api.GateHold {
			add("Held by", b.Reason)
		}
	}
	if len(s.Commands) == 0 && !s.Stopped {
		add("Now", "idle")
	}
	for _, c := range s.Commands {
		add("Now", c.What+": "+cmp.Or(c.Detail, "not finished"))
	}
	if c := s.LastChange; c != nil {
		add("Last change", fmt.Sprintf("%s: %s %s", c.What, cli.StateText(c.State), cli.Ago(c.FinishedAt)))
	}
	return facts
}

func contactText(c status.Contact) string {
	if c.At.IsZero() {
		return "none since the agent started"
	}
	return cli.Ago(c.At) + ", with node " + c.Node
}

func scanSummaryText(scan *api.Inventory) string {
	switch {
	case scan == nil || scan.Unknown():
		return "unknown"
	case scan.Manager == "":
		return "unknown: " + scan.Caveat().Reason
	}
	return fmt.Sprintf("%d missing, scanned %s", scan.Security, cli.Ago(scan.At))
}

// machineText names the region only if somebody has chosen one.
func machineText(id, region string) string {
	if region == "default" {
		return id
	}
	return id + " in region " + region
}
