package poll

import (
	"cmp"
	"errors"
	"time"

	"redflag/agent/journal"
	"redflag/agent/status"
	"redflag/api"
	"redflag/internal/wire/waits"
)

// noteContact keeps the result of a poll for Status. It stays in memory, so that polls do not wear the disk.
func (p *Poller) noteContact(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.contact.Error = err.Error()
		return
	}
	p.contact = status.Contact{Node: cmp.Or(p.from.ID, p.from.Addr), At: time.Now()}
	if p.cutOff {
		p.contact.Error = "the node is cut off from its cluster"
	}
}

// Status returns what the agent knows, without asking a node.
func (p *Poller) Status() status.Status {
	s := status.Status{Agent: p.cfg.ID, Region: p.cfg.Credentials.Identity().Region, Version: p.cfg.Version, Readiness: p.cfg.Readiness()}
	p.mu.Lock()
	s.Contact = p.contact
	p.mu.Unlock()
	s.Closed = p.closed(time.Now())
	details := map[string]string{}
	_, progress := p.Executor.Activity()
	for _, step := range progress {
		details[step.CommandID] = cmp.Or(step.Waiting, string(step.Phase))
	}
	addJournal(&s, p.journal, details)
	return s
}

// StoppedStatus returns what the journal of a stopped agent says.
func StoppedStatus(journalFile string) (*status.Status, error) {
	s := &status.Status{Stopped: true}
	err := journal.Inspect(journalFile, func(j *journal.Journal) { addJournal(s, j, nil) })
	return s, err
}

// addJournal adds what j knows to s. details says, by ID, what the unfinished commands are doing.
func addJournal(s *status.Status, j *journal.Journal, details map[string]string) {
	var errScan, errCommands, errChange error
	s.Scan, errScan = j.ScanSummary()
	s.Commands, errCommands = unfinished(j, details)
	s.LastChange, errChange = lastChange(j)
	if err := errors.Join(errScan, errCommands, errChange); err != nil {
		s.Error = err.Error()
	}
}

// closed returns why no install may begin, or nil.
func (p *Poller) closed(now time.Time) *api.Wait {
	here, _ := p.cfg.Machine() // an error is about its labels
	calendar := waits.NewCalendar(api.KindInstall, false, nil, p.cfg.Limits.Settings(), here)
	if calendar.Open(now) {
		return nil
	}
	wait := calendar.Closed(now)
	wait.NotBefore, _ = calendar.Next(now)
	return &wait
}

func unfinished(j *journal.Journal, details map[string]string) (all []status.Command, err error) {
	held, err := j.Held()
	if err != nil {
		return nil, err
	}
	for _, id := range held {
		e, err := j.Get(id)
		if err != nil {
			return all, err
		}
		if e != nil {
			all = append(all, status.Command{ID: id, What: e.Command.What(), State: e.State, Detail: details[id]})
		}
	}
	return all, nil
}

func lastChange(j *journal.Journal) (*status.Command, error) {
	e, err := j.LastChange()
	if e == nil {
		return nil, err
	}
	c := &status.Command{ID: e.Command.ID, What: e.Command.What(), State: e.State, FinishedAt: e.Final.At}
	if e.Final.Failure != nil {
		c.Detail = e.Final.Failure.Message
	}
	return c, nil
}
