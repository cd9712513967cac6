package state

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/tier"
)

// The simulation runs the state machine alone. Machines and the leader act in steps of five minutes.
const (
	simStep     = 5 * time.Minute
	simMachines = 6
	simSteps    = 200 // the longest rollout
	forEver     = 1 << 30
)

// simPhase is where a machine is in its command.
type simPhase int

const (
	simIdle simPhase = iota
	simDownloading
	simInstalling
	simRebooting
	simSoaking // the command has succeeded
)

type simMachine struct {
	id  string
	old bool // its agent announces nothing
	// The machine loses its link, or is switched off, for outage steps when it reaches outageIn.
	outageIn simPhase
	outage   int
	slow     int // further steps that each phase takes

	phase      simPhase
	left       int // steps of the phase
	command    api.Command
	awayUntil  int
	lastPoll   int
	begun      bool
	unreported bool // the success
}

// simulation is one rollout.
type simulation struct {
	*rig
	id       string
	plan     api.Plan
	fatalIn  simPhase // the phase in which the update kills each machine; simIdle if the update is good
	machines []*simMachine
	step     int
}

// TestSimulatedRollouts tries waves with machines that are off, slow, dying in each phase and returning late.
// A failure names its seed.
func TestSimulatedRollouts(t *testing.T) {
	const each = 10                                                      // a store that is used for longer gets slow with deleted rows
	for first := 0; first < tier.Size(2000, 10, 20_000); first += each { // .ci/run has run make test, and adds the race detector
		t.Run(fmt.Sprint("seed-", first), func(t *testing.T) {
			r := held(t, simMachines)
			r.must(LabelAgent{AgentID: agentName(1), Set: simCanary}, LabelAgent{AgentID: agentName(4), Set: simCanary})
			for seed := first; seed < first+each; seed++ {
				newSimulation(r, uint64(seed)).run()
			}
		})
	}
}

func (s *simulation) run() {
	if s.fatalIn == simIdle {
		s.runGood()
	} else {
		s.runFatal()
	}
	s.end()
}

var simCanary = map[string]string{"ring": "canary"}

func newSimulation(r *rig, seed uint64) *simulation {
	rnd := rand.New(rand.NewPCG(seed, 0))
	s := &simulation{rig: r, id: fmt.Sprint("seed-", seed)}
	s.plan = []api.Plan{
		{Waves: []api.Wave{{Agents: 1}}},
		{Waves: []api.Wave{{Agents: 2}, {Agents: 4}}},
		{Waves: []api.Wave{{Percent: 30}}, SuccessPercent: 50},
		{Waves: []api.Wave{{Labels: simCanary}, {Percent: 60}}},
		{RegionOrder: []string{"us"}},
	}[rnd.IntN(5)]
	s.plan.MaxFailurePercent = 5 * rnd.IntN(2)
	s.plan.Soak = api.Duration(time.Duration(rnd.IntN(3)) * simStep)
	s.plan.Timeout = api.Duration([]time.Duration{15 * simStep, 24 * time.Hour}[rnd.IntN(2)])
	if rnd.IntN(2) == 0 {
		if s.fatalIn = simInstalling + simPhase(rnd.IntN(3)); s.fatalIn == simSoaking {
			s.plan.Soak += api.Duration(simStep) // without a soak nobody can know
		}
	}
	if s.fatalIn != simIdle && rnd.IntN(3) == 0 {
		s.plan.Expiry = api.Duration(time.Duration(8+rnd.IntN(8)) * simStep)
	}
	for i := range simMachines {
		m := &simMachine{id: agentName(i), old: rnd.IntN(4) == 0, slow: rnd.IntN(4) / 2, outageIn: simPhase(rnd.IntN(5))}
		m.outage = []int{0, 0, 2, 4, 10, 20, forEver}[rnd.IntN(7)]
		// With a good update, a wave that nobody can replace needs its machines back.
		if m.outage == forEver && s.fatalIn == simIdle && (len(s.plan.Waves) == 0 || s.plan.HasLabelWaves()) {
			m.outage = 20
		}
		s.enter(m, simIdle)
		s.machines = append(s.machines, m)
	}
	r.must(planned(version(s.id, "1.0.0"), s.plan))
	return s
}

func (s *simulation) rollout() api.Rollout { r, _ := s.Rollout(s.id); return r }

// runFatal requires that no more machines begin the update than the first wave has.
func (s *simulation) runFatal() {
	first := s.rollout().Released
	for s.step < 40 { // all outages that end are over
		s.advance()
	}
	begun := 0
	for _, m := range s.machines {
		if m.begun {
			begun++
		}
	}
	r := s.rollout()
	require.LessOrEqual(s, begun, first, s.id)
	require.Equal(s, 1, r.Wave, s.id)
	if s.plan.Expiry == 0 || s.fatalIn != simSoaking { // the expiry ends all soaks
		require.GreaterOrEqual(s, r.Failures(), min(begun, 1), "%s: a dead machine counts as failed", s.id)
	}
}

// runGood requires that the update reaches every machine that is online. An operator resumes a halted
// rollout, which only a machine that may have begun to change, or a deadline, can cause.
func (s *simulation) runGood() {
	mayHalt := time.Duration(s.plan.Timeout) < simSteps*simStep
	for _, m := range s.machines {
		mayHalt = mayHalt || (m.outage > 4 && m.outageIn != simIdle && (m.old || m.outageIn != simDownloading))
	}
	for {
		s.advance()
		if r := s.rollout(); r.State == api.RolloutHalted {
			require.True(s, mayHalt, "%s has halted: %s", s.id, r.Reason)
			s.must(ChangeRollout{ID: s.id, Action: api.RolloutResume})
		}
		lacking := ""
		for _, m := range s.machines {
			if m.awayUntil < forEver && (m.phase != simSoaking || m.unreported) {
				lacking = m.id
			}
		}
		if lacking == "" {
			return
		}
		if s.step == simSteps {
			require.Failf(s, "the update is stuck", "%s does not reach %s: %+v", s.id, lacking, s.rollout())
		}
	}
}

// end checks the counts, and leaves the machines without commands and assignments.
func (s *simulation) end() {
	w := s.rollout().OpenWave
	require.GreaterOrEqual(s, min(w.Agents, w.Succeeded, w.Failed, w.Offline), 0, s.id)
	for _, a := range s.Machine.index.active {
		s.must(CancelRollout{a.row.ID})
	}
	s.apply(Unassign{s.id}) // an aborted rollout may have left no assignment
	s.now = s.now.Add(25 * time.Hour)
	s.must(Tick{})
	require.Empty(s, s.Machine.index.active, s.id)
}

// advance lets each machine work and poll, and then the leader look.
func (s *simulation) advance() {
	s.step++
	s.now = s.now.Add(simStep)
	var online []string
	for _, m := range s.machines {
		s.work(m)
		if s.step >= m.awayUntil {
			m.lastPoll = s.step
			s.poll(m)
		}
		if m.lastPoll >= s.step-1 { // the leader notices late
			online = append(online, m.id)
		}
	}
	set, errSet := s.AgentSet(online)
	silences, errSilences := s.Silences(s.now, set)
	for _, e := range silences {
		s.must(e)
	}
	missing, errMissing := s.Missing(set)
	for _, e := range missing {
		s.must(e)
	}
	require.NoError(s, cmp.Or(errSet, errSilences, errMissing))
	if s.step == 7 {
		s.reopened()
	}
	if s.step%4 == 0 {
		s.must(Tick{})
	}
}

func (s *simulation) enter(m *simMachine, phase simPhase) {
	m.phase, m.left = phase, m.slow
	m.begun = m.begun || phase == simInstalling
	if phase == m.outageIn && m.outage > 0 {
		m.awayUntil, m.outage = max(m.awayUntil, s.step+m.outage), 0
	}
	if phase == s.fatalIn && phase != simIdle && phase != simSoaking {
		m.awayUntil = forEver
	}
}

// work does what a machine can do without a node.
func (s *simulation) work(m *simMachine) {
	if m.left--; m.left >= 0 || m.awayUntil >= forEver {
		return
	}
	switch {
	case m.phase == simDownloading && m.command.Announce != api.AnnounceAsk && (m.old || s.step < m.awayUntil):
		s.enter(m, simInstalling) // neighbours have the payload, and no permission is needed
	case m.phase == simInstalling:
		s.enter(m, simRebooting)
	case m.phase == simRebooting:
		m.unreported = true
		s.enter(m, simSoaking)
	}
}

// poll does what an agent and its node do with a poll.
func (s *simulation) poll(m *simMachine) {
	switch {
	case m.phase == simIdle:
		s.lease(m)
	case m.phase == simDownloading && m.left < 0:
		err := s.apply(AnnounceChange{AgentID: m.id, CommandID: m.command.ID, Phase: api.PhaseInstalling, Asks: true}).Err()
		if c, _ := s.Command(m.command.ID); err == nil && !c.State.Terminal() {
			s.enter(m, simInstalling)
		} else {
			s.enter(m, simIdle)
		}
	case m.unreported:
		m.unreported = false
		s.apply(report(m.id, says("done", m.command.ID, api.StateSucceeded))) // it is refused after the deadline
		if s.fatalIn == simSoaking {
			m.awayUntil = forEver
		}
	default:
		for _, soak := range s.Soaks(m.id) {
			if !s.now.Before(soak.Until) {
				s.must(EndSoak{AgentID: m.id, CommandID: soak.Command.ID})
			}
		}
	}
}

func (s *simulation) lease(m *simMachine) {
	for _, d := range s.Desired(m.id, nil, true) {
		if d.Due {
			s.must(FollowUp{AgentID: m.id, Artifact: d.Artifact})
		}
	}
	for _, c := range s.Pending(m.id, nil, 1) {
		l := lease(m.id, c.ID)
		l.Announces = !m.old
		if err := s.apply(l).Err(); err != nil {
			require.ErrorContains(s, err, "has expired", s.id) // and no Tick has noticed yet
			return
		}
		if m.command = c; !m.old {
			s.Instruct(&m.command)
		}
		s.enter(m, simDownloading)
	}
}
