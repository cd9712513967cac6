package api

// Readiness is the state of a machine, reported with each poll. A nil value is
// unknown, and a gate that needs an unknown value stays closed.
type Readiness struct {
	DiskFree  *int64 `json:"disk_free,omitempty"`  // bytes, on the disk with the payloads
	DiskTotal *int64 `json:"disk_total,omitempty"` // bytes
	// LoadPercent is the one-minute load average per CPU, times 100.
	LoadPercent *int  `json:"load_percent,omitempty"`
	OnBattery   *bool `json:"on_battery,omitempty"` // whether the machine runs on battery
	Battery     *int  `json:"battery,omitempty"`    // percent
	// PackageLock reports whether another program holds the package manager's lock.
	PackageLock *bool `json:"package_lock,omitempty"`
	// RebootPending reports whether the machine needs a restart.
	RebootPending *bool `json:"reboot_pending,omitempty"`
	// Metered reports whether the machine's link is billed by volume.
	Metered *bool `json:"metered,omitempty"`
	// WindowOpen reports whether the machine's own maintenance window is open; nil
	// if it has none.
	WindowOpen *bool `json:"window_open,omitempty"`
	// Blocked lists what the machine's own policy does not allow now, such as
	// changes outside of its maintenance window.
	Blocked []Blocked `json:"blocked,omitempty"`
	// Degraded says why the machine cannot do any work; empty if it can.
	Degraded string `json:"degraded,omitempty"`
	// DiskFull reports that a full disk is the only reason for Degraded, and that the agent tries a rollback all the same.
	DiskFull bool `json:"disk_full,omitempty"`
	// Damage says that stored payloads have gone bad within the last day, and what the agent has done. It
	// keeps no command from the machine.
	Damage string `json:"damage,omitempty"`
	// NoSafetyNet says why a bad patch set might not undo itself on the machine, such as a boot loader that cannot
	// try a kernel. It keeps no command from the machine.
	NoSafetyNet []string `json:"no_safety_net,omitempty"`
	// NotEnabled names the running services that nothing would start after a reboot.
	NotEnabled []string `json:"not_enabled,omitempty"`
	// MayNotPatch reports that the agent lacks the permission to install packages.
	MayNotPatch bool `json:"may_not_patch,omitempty"`
}

// MaxBlocked is the largest length of Readiness.Blocked.
const MaxBlocked = 16

// Blocked is a reason of the machine's own policy to refuse changes.
type Blocked struct {
	Gate   string `json:"gate"` // "window" or GateHold
	Reason string `json:"reason"`
}

// GateHold is the Blocked.Gate of an application or an administrator that holds the machine.
const GateHold = "hold"

// Gates are conditions that a machine must meet before a command is leased to it, and again just before
// the command changes it. Unmetered is for the whole download instead.
type Gates struct {
	// DiskFree is the free disk space required beyond what the payload needs, in bytes.
	DiskFree int64 `json:"disk_free,omitempty" cbor:"1,keyasint,omitempty"`
	// LoadPercent is the highest allowed load per CPU, times 100.
	LoadPercent int `json:"load_percent,omitempty" cbor:"2,keyasint,omitempty"`
	// Power requires mains power. If Battery is set, a charge of at least that many
	// percent is enough.
	Power   bool `json:"power,omitempty" cbor:"3,keyasint,omitempty"`
	Battery int  `json:"battery,omitempty" cbor:"4,keyasint,omitempty"`
	// PackageLock requires that no program holds the package manager's lock.
	PackageLock bool `json:"package_lock,omitempty" cbor:"5,keyasint,omitempty"`
	// Unmetered requires a link that is not billed by volume.
	Unmetered bool `json:"unmetered,omitempty" cbor:"6,keyasint,omitempty"`
}

// Validate returns a CodeInvalid error for gates that are out of range.
func (g Gates) Validate() error {
	if g.DiskFree < 0 || g.LoadPercent < 0 || g.LoadPercent > 100_000 || g.Battery < 0 || g.Battery > 100 {
		return Errorf(CodeInvalid, "a readiness gate is out of range").
			WithHint("use disk=2GiB, load=150 (percent per CPU), power, battery=50, lock or unmetered")
	}
	return nil
}

// Closed returns why a machine with the readiness r must not get a command, or ""
// if it may. r may be nil: the agent then passes only gates that require nothing.
func (g Gates) Closed(r *Readiness, payload int64) string {
	if r == nil {
		r = &Readiness{}
	}
	for _, b := range r.Blocked {
		return "the machine's own policy: " + b.Gate + ": " + b.Reason
	}
	need := 2*payload + g.DiskFree
	switch {
	case r.Degraded != "":
		return "the machine is degraded: " + r.Degraded
	case g.DiskFree > 0 && r.DiskFree == nil, g.LoadPercent > 0 && r.LoadPercent == nil,
		g.Power && r.OnBattery == nil, g.PackageLock && r.PackageLock == nil,
		g.Unmetered && r.Metered == nil:
		return "the agent does not report what the gates ask for"
	case r.DiskFree != nil && *r.DiskFree < need:
		return "disk: " + Bytes(*r.DiskFree).String() + " free, " + Bytes(need).String() + " needed"
	case g.LoadPercent > 0 && *r.LoadPercent > g.LoadPercent:
		return "load: " + percent(*r.LoadPercent) + " per CPU, at most " + percent(g.LoadPercent) + " allowed"
	case g.PackageLock && *r.PackageLock:
		return "the package manager's lock is held"
	case g.Unmetered && *r.Metered:
		return "the machine's link is metered"
	case g.Power && *r.OnBattery && (g.Battery == 0 || r.Battery == nil || *r.Battery < g.Battery):
		return "power: the machine runs on battery"
	}
	return ""
}

// Conditions lists the keys of ReadinessCounts.Counts in display order.
var Conditions = []string{"reporting", "on_battery", "package_locked", "reboot_pending", "metered", "window_shut", "busy", "low_disk", "degraded", "may_not_patch"}

// Conditions returns the conditions that apply to the machine.
func (r *Readiness) Conditions() []string {
	if r == nil {
		return nil
	}
	yes := func(v *bool) bool { return v != nil && *v }
	out := []string{"reporting"}
	for _, c := range []struct {
		name string
		met  bool
	}{
		{"on_battery", yes(r.OnBattery)},
		{"package_locked", yes(r.PackageLock)},
		{"reboot_pending", yes(r.RebootPending)},
		{"metered", yes(r.Metered)},
		{"window_shut", r.WindowOpen != nil && !*r.WindowOpen},
		{"busy", r.LoadPercent != nil && *r.LoadPercent > 100},
		{"low_disk", r.DiskFree != nil && r.DiskTotal != nil && *r.DiskFree < *r.DiskTotal/20},
		{"degraded", r.Degraded != ""},
		{"may_not_patch", r.MayNotPatch},
	} {
		if c.met {
			out = append(out, c.name)
		}
	}
	return out
}

// ReadinessCounts counts the agents of one region that polled recently, by
// condition (see Conditions).
type ReadinessCounts struct {
	Region string         `json:"region"`
	Counts map[string]int `json:"counts"` // the number of agents by condition
}
