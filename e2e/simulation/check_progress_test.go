package simulation

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/e2e/simtest"
	"redflag/internal/wire/waits"
)

// This file has the checks that each wait can end.

// names reports whether a text has an ID as a word.
func names(text, id string) bool {
	return slices.Contains(strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" ,;:()", r) }), id)
}

// waitsFor reports whether a command cannot begin before another one has finished.
func waitsFor(c, other *api.Command) bool {
	if c.Wait == nil || other.Wait == nil || c == other {
		return false
	}
	switch c.Wait.Code {
	case waits.Wave:
		return other.RolloutID == c.RolloutID && other.Wait.Code != waits.Wave
	case waits.Broken, waits.Turn:
		return other.What() == c.What() && names(c.Wait.Reason, other.AgentID)
	case waits.Behind:
		return other.AgentID == c.AgentID && strings.HasSuffix(c.Wait.Reason, other.What())
	default:
		return false
	}
}

func (j *judge) checkCycles() {
	visited := map[*api.Command]bool{}
	var visit func(c *api.Command, path []string)
	visit = func(c *api.Command, path []string) {
		step := fmt.Sprintf("%s (%s)", c.ID, c.Waiting)
		if i := slices.Index(path, step); i >= 0 {
			j.breach(ruleCycle, "%s waits for %s", strings.Join(path[i:], " waits for "), c.ID)
		}
		if visited[c] {
			return
		}
		visited[c] = true
		for i := range j.commands {
			if other := &j.commands[i]; waitsFor(c, other) {
				visit(other, append(path, step))
			}
		}
	}
	for i := range j.commands {
		visit(&j.commands[i], nil)
	}
}

// needPerson returns the commands that wait for a person.
func (j *judge) needPerson() []api.Command {
	return slices.DeleteFunc(slices.Clone(j.commands), func(c api.Command) bool { return c.Wait == nil || c.Wait.EndsBy != api.EndsByPerson })
}

var remedy = regexp.MustCompile(`redflag rollout (?:resume|abort|rollback) [\w.-]*\w`)

func (op *operator) openEvents() []api.FleetEvent {
	return get[api.EventList](op, "/v1/events?state=unresolved").Items
}

// remedies returns the commands that an open event names for a wait.
func (op *operator) remedies(c *api.Command, events []api.FleetEvent) (found []string) {
	for _, e := range events {
		advised := remedy.FindAllString(e.Advice, -1)
		switch {
		case len(advised) == 0:
		case c.Wait.Code == waits.Blocked:
			if e.Kind == api.EventUpdatesBlocked && names(c.Wait.Reason, e.Rollout) {
				return advised
			}
		case op.orderOf(e.Rollout) != op.orderOf(c.RolloutID):
		case e.Kind == api.EventRolloutHalted, e.Kind == api.EventRolloutWaiting:
			return advised
		default:
			found = advised
		}
	}
	return found
}

// checkEvents requires an open event with a remedy for each wait for a person.
func (j *judge) checkEvents() {
	events := j.openEvents()
	for _, c := range j.needPerson() {
		if len(j.remedies(&c, events)) == 0 {
			j.breach(rulePerson, "%s waits for a person (%s), and no open event names a command for that", c.ID, c.Wait.Reason)
		}
	}
}

// attend settles, and lets the operator type what the events advise until nothing waits for a person. The argument
// says which of several commands the operator prefers: the "first" or the "last".
func (s *story) attend(args []string) (string, error) {
	const rounds = 4 // each resume of a bad version can break one more machine
	for range rounds {
		if _, err := s.settle(nil); err != nil || len(s.breaches()) > 0 {
			return "", err
		}
		waiting := s.newJudge().needPerson()
		if len(waiting) == 0 {
			break
		}
		c := &waiting[0]
		advised := s.remedies(c, s.openEvents())
		if args[0] == "last" {
			slices.Reverse(advised)
		}
		if problem := s.endWait(c, advised[0]); problem != "" {
			s.unsettled = append(s.unsettled, breach{rulePerson, fmt.Sprintf("%s waits (%s), and after %s %s", c.ID, c.Wait.Reason, advised[0], problem)})
			break
		}
	}
	return "", nil
}

// follow types a command that an event has named, and returns its output.
func (s *story) follow(advice string) string {
	if names(advice, "rollback") {
		advice += fmt.Sprint(" --rollout-id advised-", len(s.orders))
	}
	output := must(s.redflag(words(advice)[1:]))
	if instead := remedy.FindString(output); instead != "" && strings.Contains(output, simtest.FailureMark) && names(advice, "rollback") {
		return s.follow(instead) // no machine can go back
	}
	return output
}

// endWait follows the advice for a wait, and says what is wrong if the wait lasts.
func (s *story) endWait(c *api.Command, advice string) (problem string) {
	typed := time.Now()
	if output := s.follow(advice); strings.Contains(output, simtest.FailureMark) {
		return "the operator reads: " + output
	}
	for time.Since(typed) < 2*time.Hour { // an agent tells its wait with its next poll
		now := get[api.Command](&s.operator, "/v1/commands/"+c.ID)
		if now.Wait == nil || now.Wait.Reason != c.Wait.Reason {
			return ""
		}
		s.pass(time.Minute)
	}
	if s.lastChange().After(typed) { // another machine has gone first, and has failed too
		return ""
	}
	return "it still does"
}
