package simulation

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/e2e/simtest"
)

// story plays the steps of a scenario in a fleet.
type story struct {
	*simtest.Fleet
	operator
	listed    map[string]int // by machine: how many of its changes the step "changes" has listed
	unsettled []breach       // what the step "settle" has found
}

func newStory(f *simtest.Fleet) *story {
	return &story{Fleet: f, operator: operator{fleet: f, labels: map[string][]labelled{}}, listed: map[string]int{}}
}

// steps has the steps by their first word. Each returns its output.
var steps = map[string]func(*story, []string) (string, error){
	"redflag":  (*story).redflag,
	"machines": (*story).addMachines,
	"publish":  (*story).publish,
	"wait":     (*story).wait,
	"at":       (*story).at,
	"settle":   (*story).settle,
	"look":     (*story).look,
	"changes":  (*story).changes,
	"off":      power(false),
	"on":       power(true),
	"restart":  power(false, true),
	"cut":      each(func(_ *story, m *simtest.Machine) error { m.Cut(true); return nil }),
	"unplug":   each(func(_ *story, m *simtest.Machine) error { m.Unplug(); return nil }),
	"connect":  each(func(_ *story, m *simtest.Machine) error { m.Cut(false); return nil }),
	"wipe":     each(func(s *story, m *simtest.Machine) error { return s.setUp(m, m.Config.Labels) }),
	"hold":     lasting((*simtest.Machine).Hold),
	"lock":     lasting(func(m *simtest.Machine, d time.Duration) error { m.Lock(d); return nil }),
	"pin": func(s *story, args []string) (string, error) {
		return each(func(_ *story, m *simtest.Machine) error { m.Pin(args[0]); return nil })(s, args[1:])
	},
}

var word = regexp.MustCompile(`"[^"]*"|\S+`)

// words splits a step at spaces outside of quotes. The words keep their quotes.
func words(step string) []string { return word.FindAllString(step, -1) }

// play plays one step. An error means that the step makes no sense; a command that fails only has its output.
func (s *story) play(step string) (string, error) {
	args := words(step)
	if len(args) == 0 || strings.HasPrefix(step, "#") {
		return "", nil
	}
	for i := range args {
		args[i] = strings.Trim(args[i], `"`)
	}
	do := steps[args[0]]
	if do == nil {
		return "", fmt.Errorf("%q is no step: use one of %v", args[0], slices.Sorted(maps.Keys(steps)))
	}
	if len(args) == 1 && !slices.Contains([]string{"settle", "look", "changes"}, args[0]) {
		return "", fmt.Errorf("%s needs an argument", args[0])
	}
	return do(s, args[1:])
}

// breaches returns the breaches so far. While the node is off it returns none.
func (s *story) breaches() []breach {
	if !s.Node.Running() {
		return nil
	}
	return append(s.newJudge().check(), s.unsettled...)
}

// redflag types a command.
func (s *story) redflag(args []string) (string, error) {
	s.watch()
	cmd, output, ok := s.Type(args...)
	if ok {
		s.typed(cmd)
		s.noteAct(cmd.Name())
	}
	s.watch()
	return output, nil
}

// split separates the arguments of the form KEY=VALUE from the others.
func split(args []string) (plain []string, values map[string]string) {
	values = map[string]string{}
	for _, arg := range args {
		if key, value, ok := strings.Cut(arg, "="); ok {
			values[key] = value
		} else {
			plain = append(plain, arg)
		}
	}
	return plain, values
}

// addMachines sets up machines with labels. The site of "shop-1" is "shop".
func (s *story) addMachines(args []string) (string, error) {
	names, labels := split(args)
	for _, name := range names {
		site, _, _ := strings.Cut(name, "-")
		if s.Machine(name) != nil || !s.Node.Running() {
			return "", fmt.Errorf("%s exists, or the node is off", name)
		}
		if err := s.setUp(s.NewMachine(name, site), labels); err != nil {
			return "", err
		}
	}
	return "", nil
}

func (s *story) setUp(m *simtest.Machine, labels map[string]string) error {
	if !s.Node.Running() {
		return errors.New("no machine can enrol while the node is off")
	}
	s.watch()
	all := map[string]string{"site": m.Site}
	maps.Copy(all, labels)
	s.labels[m.Name] = append(s.labels[m.Name], labelled{time.Now(), all})
	m.SetUp(labels)
	s.noteAct("enrol")
	return nil
}

// publish publishes a version of a bundle, or a patch set.
func (s *story) publish(args []string) (string, error) {
	plain, values := split(args)
	if len(plain) < 2 || len(plain) > 3 {
		return "", errors.New("write: publish ARTIFACT VERSION [FAULT] [on=MACHINES] [size=BYTES] [reboot=yes] [PACKAGE=VERSION…]")
	}
	r := &simtest.Release{Artifact: plain[0], Version: plain[1], Packages: values}
	if len(plain) == 3 {
		if r.Fault = simtest.Fault(plain[2]); !slices.Contains(faults, r.Fault) {
			return "", fmt.Errorf("%q is no fault: use one of %v", r.Fault, faults)
		}
	}
	if on := values["on"]; on != "" {
		r.On = strings.Split(on, ",")
	}
	if values["size"] != "" {
		size, err := api.ParseBytes(values["size"])
		if r.Size = int64(size); err != nil {
			return "", err
		}
	}
	r.Reboots = values["reboot"] == "yes"
	delete(values, "reboot")
	delete(values, "on")
	delete(values, "size")
	return "", s.Publish(r)
}

var faults = []simtest.Fault{simtest.Fails, simtest.Breaks, simtest.Kills, simtest.Isolates}

// wait lets time pass.
func (s *story) wait(args []string) (string, error) {
	d, err := api.ParseDuration(args[0])
	s.pass(d)
	return "", err
}

// at waits until the clock next shows a time in UTC: "02:00", or "Sat 02:00".
func (s *story) at(args []string) (string, error) {
	want, now := strings.Join(args, " "), time.Now().UTC()
	for t := now.Truncate(time.Minute).Add(time.Minute); t.Sub(now) <= 7*simtest.Day; t = t.Add(time.Minute) {
		if strings.HasSuffix(t.Format("Mon 15:04"), want) {
			s.pass(t.Sub(now))
			return "", nil
		}
	}
	return "", fmt.Errorf("the clock never shows %q", want)
}

// pass lets time pass. The operator looks at the rollouts now and then, and more often while machines change.
func (s *story) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		pause := 6 * time.Hour
		if time.Since(s.lastChange()) < time.Hour || time.Until(end) > d-time.Hour {
			pause = 10 * time.Minute
		}
		time.Sleep(min(pause, time.Until(end)))
		s.watch()
	}
}

// lastChange returns when a machine last began a change.
func (s *story) lastChange() (last time.Time) {
	for _, m := range s.Machines {
		if all := m.Record().Changes; len(all) > 0 && all[len(all)-1].Began.After(last) {
			last = all[len(all)-1].Began
		}
	}
	return last
}

// each returns a step that does something to each machine that it names.
func each(do func(*story, *simtest.Machine) error) func(*story, []string) (string, error) {
	return func(s *story, names []string) (string, error) {
		for _, name := range names {
			m := s.Machine(name)
			if m == nil {
				return "", fmt.Errorf("there is no machine %s", name)
			}
			if err := do(s, m); err != nil {
				return "", err
			}
		}
		return "", nil
	}
}

// lasting is each for a step whose first argument is a duration.
func lasting(do func(*simtest.Machine, time.Duration) error) func(*story, []string) (string, error) {
	return func(s *story, args []string) (string, error) {
		d, err := api.ParseDuration(args[0])
		if err != nil {
			return "", err
		}
		return each(func(_ *story, m *simtest.Machine) error { return do(m, d) })(s, args[1:])
	}
}

// power returns a step that switches machines, or the node, to one state after the other.
func power(states ...bool) func(*story, []string) (string, error) {
	return func(s *story, names []string) (string, error) {
		for _, on := range states {
			if names[0] == "node" {
				s.switchNode(on)
				continue
			}
			do := (*simtest.Machine).Off
			if on {
				do = (*simtest.Machine).On
			}
			if _, err := each(func(_ *story, m *simtest.Machine) error { do(m); return nil })(s, names); err != nil {
				return "", err
			}
		}
		return "", nil
	}
}

// election is how long a node may take to lead after its start.
const election = 30 * time.Second

func (s *story) switchNode(on bool) {
	switch {
	case on == s.Node.Running():
	case on:
		s.Node.Start()
		time.Sleep(election)
		s.outages.Set(false)
	default:
		s.watch()
		s.outages.Set(true)
		s.Node.Stop()
	}
}
