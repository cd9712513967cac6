package poll

import (
	"cmp"
	"errors"
	"time"

	"redflag/agent/status"
	"redflag/api"
	"redflag/internal/waits"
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
	var errScan, errCommands, errChange error
	s.Scan, errScan = p.journal.ScanSummary()
	s.Commands, errCommands = p.unfinished()
	s.LastChange, errChange = p.lastChange()
	if err := errors.Join(errScan, errCommands, errChange); err != nil {
		s.Error = err.Error()
	}
	return s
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

func (p *Poller) unfinished() (all []status.Command, err error) {
	held, err := p.journal.Held()
	if err != nil {
		return nil, err
	}
	details := map[string]string{}
	_, progress := p.Executor.Activity()
	for _, step := range progress {
		details[step.CommandID] = cmp.Or(step.Waiting, string(step.Phase))
	}
	for _, id := range held {
		e, err := p.journal.Get(id)
		if err != nil {
			return all, err
		}
		if e != nil {
			all = append(all, status.Command{ID: id, What: e.Command.What(), State: e.State, Detail: details[id]})
		}
	}
	return all, nil
}

func (p *Poller) lastChange() (*status.Command, error) {
	e, err := p.journal.LastChange()
	if e == nil {
		return nil, err
	}
	c := &status.Command{ID: e.Command.ID, What: e.Command.What(), State: e.State, FinishedAt: e.Final.At}
	if e.Final.Failure != nil {
		c.Detail = e.Final.Failure.Message
	}
	return c, nil
}
