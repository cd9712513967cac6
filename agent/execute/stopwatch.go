package execute

import (
	"time"

	"redflag/api"
)

// stopwatch measures the steps of a command.
type stopwatch struct {
	steps   []api.Step
	started time.Time // of the last step
}

// next ends the current step and begins another. It continues the current step if the
// name is the same, as in a repeated attempt.
func (s *stopwatch) next(name string) { s.nextAt(name, time.Now()) }

// nextAt ends the current step and begins another at the given time. It continues the current step if the name is the same.
func (s *stopwatch) nextAt(name string, at time.Time) {
	if n := len(s.steps); n > 0 && s.steps[n-1].Name == name {
		return
	}
	s.recordDuration(at)
	s.steps = append(s.steps, api.Step{Name: name})
	s.started = at
}

// recordDuration records the duration of the current step, from its start until end.
func (s *stopwatch) recordDuration(end time.Time) {
	if n := len(s.steps); n > 0 {
		s.steps[n-1].Millis = end.Sub(s.started).Milliseconds()
	}
}

// stop ends the last step and returns all steps.
func (s *stopwatch) stop() []api.Step {
	s.recordDuration(time.Now())
	return s.steps[:min(len(s.steps), api.MaxSteps)]
}
