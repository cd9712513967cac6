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
	timer     *timer         // nil before the step of that name
	listed    map[string]int // by machine: how many of its changes the step "changes" has listed
	unsettled []breach       // what the step "settle" has found
}

func newStory(f *simtest.Fleet) *story {
	op := operator{fleet: f, labels: map[string][]labelled{}, policies: map[string]*policyFile{}, approved: map[string]time.Time{}}
	return &story{Fleet: f, operator: op, listed: map[string]int{}}
}

// action plays a step with its arguments, and returns its output.
type action func(*story, []string) (string, error)

// steps has the steps by their first word.
var steps = map[string]action{
	"redflag":  (*story).redflag,
	"machines": (*story).addMachines,
	"publish":  (*story).publish,
	"timer":    (*story).addTimer,
	"policy":   (*story).writePolicy,
	"offer":    (*story).offer,
	"approve":  (*story).approve,
	"wait":     (*story).wait,
	"at":       (*story).at,
	"settle":   (*story).settle,
	"attend":   (*story).attend,
	"look":     (*story).look,
	"changes":  (*story).changes,
	"off":      power(false),
	"on":       power(true),
	"restart":  power(false, true),
	"sail":     ofCluster(func(s *story) { s.Sail(true) }),
	"dock":     ofCluster(func(s *story) { s.Sail(false) }),
	"failover": ofCluster(func(s *story) { s.elect(s.FailOver) }),
	"failback": ofCluster(func(s *story) { s.elect(s.FailBack) }),
	"cut":      simply(func(m *simtest.Machine) { m.Cut(true) }),
	"unplug":   simply((*simtest.Machine).Unplug),
	"connect":  simply(func(m *simtest.Machine) { m.Cut(false) }),
	"drift":    simply((*simtest.Machine).Drift),
	"upgrade":  simply((*simtest.Machine).Upgrade),
	"wipe":     each(func(s *story, m *simtest.Machine) error { return s.setUp(m, m.Config.Labels) }),
	"hold":     lasting((*simtest.Machine).Hold),
	"lock":     lasting(func(m *simtest.Machine, d time.Duration) error { m.Lock(d); return nil }),
	"pin":      ofPackage((*simtest.Machine).Pin),
	"remove":   ofPackage((*simtest.Machine).Remove),
}

// bare lists the steps that need no argument.
var bare = []string{"settle", "look", "changes", "timer", "sail", "dock", "failover", "failback"}

// In a command, these words stand for the ID and the version of the latest rollout that installs something.
const (
	lastRollout = "LAST"
	lastVersion = "LAST-VERSION"
)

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
	if len(args) == 1 && !slices.Contains(bare, args[0]) {
		return "", fmt.Errorf("%s needs an argument", args[0])
	}
	s.trace(step, "")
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
	for _, o := range slices.Backward(s.orders) {
		if o.undoes == nil {
			last := strings.NewReplacer(lastVersion, o.release.Version, lastRollout, o.id)
			for i := range args {
				args[i] = last.Replace(args[i])
			}
			break
		}
	}
	cmd, output, ok := s.Type(args...)
	s.trace(strings.Join(args, " "), output)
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
	if m.Site == simtest.Ship { // enrolment needs the leader
		s.Sail(false)
		time.Sleep(5 * time.Minute)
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
	if len(args) < 2 {
		return "", errors.New("write: publish ARTIFACT VERSION [FAULT] [on=MACHINES] [size=BYTES] [undo=no] [reboot=yes] [PACKAGE=VERSION…]")
	}
	r, err := parseRelease(args[2:])
	if err != nil {
		return "", err
	}
	r.Artifact, r.Version = args[0], args[1]
	if r.Artifact == api.PatchesArtifact {
		s.approved[r.Version] = time.Now()
	}
	return "", s.Publish(r)
}

// parseRelease reads the fault, the traits and the packages of a release.
func parseRelease(args []string) (*simtest.Release, error) {
	plain, values := split(args)
	r := &simtest.Release{Fault: simtest.Fault(strings.Join(plain, " "))}
	if r.Fault != "" && !slices.Contains(faults, r.Fault) {
		return nil, fmt.Errorf("%q is no fault: use one of %v", r.Fault, faults)
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		switch value := values[key]; key {
		case "on":
			r.On = strings.Split(value, ",")
		case "reboot":
			r.Reboots = value == "yes"
		case "undo":
			r.NoUndo = value == "no"
		case "size":
			size, err := api.ParseBytes(value)
			if err != nil {
				return nil, err
			}
			r.Size = int64(size)
		default:
			r.Packages = append(r.Packages, simtest.Package{Name: key, Version: value})
		}
	}
	return r, nil
}

var faults = []simtest.Fault{simtest.Fails, simtest.Breaks, simtest.Kills, simtest.Isolates, simtest.Crashes}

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
		if s.timerRuns() {
			pause = min(pause, time.Until(s.timer.next))
		}
		time.Sleep(min(pause, time.Until(end)))
		s.tick()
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
func each(do func(*story, *simtest.Machine) error) action {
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

// simply is each for something that cannot fail.
func simply(do func(*simtest.Machine)) action {
	return each(func(_ *story, m *simtest.Machine) error { do(m); return nil })
}

// ofPackage is simply for a step whose first argument is a package.
func ofPackage(do func(*simtest.Machine, string)) action {
	return func(s *story, args []string) (string, error) {
		return simply(func(m *simtest.Machine) { do(m, args[0]) })(s, args[1:])
	}
}

// ofCluster returns a step that changes the nodes.
func ofCluster(do func(*story)) action {
	return func(s *story, _ []string) (string, error) {
		if !s.Node.Running() {
			return "", errors.New("the node is off")
		}
		do(s)
		return "", nil
	}
}

// elect changes the leader. Meanwhile machines may get no answer.
func (s *story) elect(change func()) {
	s.watch()
	s.outages.Set(true)
	change()
	time.Sleep(election)
	s.outages.Set(false)
}

// lasting is each for a step whose first argument is a duration.
func lasting(do func(*simtest.Machine, time.Duration) error) action {
	return func(s *story, args []string) (string, error) {
		d, err := api.ParseDuration(args[0])
		if err != nil {
			return "", err
		}
		return each(func(_ *story, m *simtest.Machine) error { return do(m, d) })(s, args[1:])
	}
}

// power returns a step that switches machines, the node or the timer to one state after the other.
func power(states ...bool) action {
	return func(s *story, names []string) (string, error) {
		for _, on := range states {
			if names[0] == "node" {
				s.switchNode(on)
				continue
			}
			if names[0] == "timer" {
				s.timerOff.Set(!on)
				continue
			}
			do := (*simtest.Machine).Off
			if on {
				do = (*simtest.Machine).On
			}
			if _, err := simply(do)(s, names); err != nil {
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
