// Package comeback answers the question before every reboot: will this machine come back as it is?
//
// The package must never change the machine, nor know who has ordered the reboot.
package comeback

import (
	"context"
	"slices"
	"strings"

	"redflag/agent/host/boot"
	"redflag/agent/host/system"
	"redflag/internal/base/text"
)

// Kind is a kind of obstacle.
type Kind string

// The kinds.
const (
	Passphrase Kind = "passphrase" // the boot would wait for a person
	BootFiles  Kind = "boot-files" // the boot would start another kernel than the intended one
	Forgets    Kind = "forgets"    // the reboot would lose what the agent has stored
	Services   Kind = "services"   // nothing would start a service or a container again
	Inhibitors Kind = "inhibitors" // a program has asked systemd to block a shutdown
	Unknown    Kind = "unknown"    // systemd or a container engine does not say what runs
)

// Acceptable lists the kinds that the owner of a machine can accept for all reboots.
var Acceptable = []Kind{Passphrase, Services, Inhibitors}

// Obstacle is a reason against a reboot. Reason can follow the word "because". It stays the same for as long as the obstacle
// lasts. Remedy is what a person can do on the machine.
type Obstacle struct {
	Kind   Kind   `json:"kind"`
	Reason string `json:"reason"`
	Remedy string `json:"remedy"`
}

// Obstacles are the reasons against a reboot, the gravest first.
type Obstacles []Obstacle

// mostNamed is the number of obstacles that a message names.
const mostNamed = 3

// String names the first obstacles, each with its remedy.
func (all Obstacles) String() string {
	var named []string
	for _, o := range all[:min(len(all), mostNamed)] {
		named = append(named, o.Reason+" ("+o.Remedy+")")
	}
	if more := len(all) - len(named); more > 0 {
		named = append(named, "for "+text.Counted(more, "further reason"))
	}
	return strings.Join(named, ", and ")
}

// MayEndSoon reports whether there are obstacles, and all of them can end without a person.
func (all Obstacles) MayEndSoon() bool {
	return len(all) > 0 && !slices.ContainsFunc(all, func(o Obstacle) bool { return o.Kind != Inhibitors })
}

// NeedPerson reports whether one of the obstacles is certain, and lasts until a person removes it.
func (all Obstacles) NeedPerson() bool {
	return slices.ContainsFunc(all, func(o Obstacle) bool { return o.Kind != Inhibitors && o.Kind != Unknown })
}

// Remaining returns those of the obstacles that a later look has found again, or could not rule out.
func (all Obstacles) Remaining(later Obstacles) Obstacles {
	blind := slices.ContainsFunc(later, func(o Obstacle) bool { return o.Kind == Unknown })
	return slices.DeleteFunc(slices.Clone(all), func(o Obstacle) bool {
		return !slices.Contains(later, o) && (!blind || o.Kind != Services)
	})
}

// Check finds the obstacles on a machine.
type Check struct {
	System *system.System
	// DataDir is the agent's data directory.
	DataDir string
	// Despite lists the kinds that the machine's owner has accepted.
	Despite []Kind
}

// Fatal returns the obstacles with which the machine would not come up at all. It only reads files.
func (c Check) Fatal() Obstacles {
	var all Obstacles
	if reason := boot.Of(c.System).Passphrase(); reason != "" {
		all = append(all, Obstacle{Passphrase, reason, "reboot it where somebody can type that, let a TPM unlock the disk, or, " +
			"if you unlock it from afar, add reboot-despite: [passphrase] to its agent.yaml"})
	}
	if reason, remedy := boot.LoaderOf(c.System).FirmwareRisk(); reason != "" {
		all = append(all, Obstacle{BootFiles, reason, remedy})
	}
	return c.withoutAccepted(all)
}

// Remaining returns those of some earlier obstacles that still stand. A passphrase can stay for months, so if all of them are
// fatal, it starts no program.
func (c Check) Remaining(ctx context.Context, earlier Obstacles) Obstacles {
	if slices.ContainsFunc(earlier, func(o Obstacle) bool { return o.Kind != Passphrase && o.Kind != BootFiles }) {
		return earlier.Remaining(c.All(ctx))
	}
	return earlier.Remaining(c.Fatal())
}

// All returns all obstacles. It asks systemd and the container engines.
func (c Check) All(ctx context.Context) Obstacles {
	all := c.Fatal()
	if boot.Of(c.System).Forgets(c.DataDir) {
		all = append(all, Obstacle{Forgets, "the root file system forgets all changes, and with them the agent's data", "keep the agent's data directory on a disk"})
	}
	if !slices.Contains(c.Despite, Services) {
		all = append(all, unstarted(ctx, c.System)...)
	}
	return c.withoutAccepted(append(all, Inhibiting(ctx, c.System)...))
}

func (c Check) withoutAccepted(all Obstacles) Obstacles {
	return slices.DeleteFunc(all, func(o Obstacle) bool { return slices.Contains(c.Despite, o.Kind) })
}
