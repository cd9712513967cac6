// Package protocol numbers what agents and nodes can do in a poll, and says which number each kind of command needs.
// Each side sends its number.
//
// A feature must never be guessed from the absence of a field.
package protocol

import "redflag/api"

// Current is the number of this version. It rises when agents learn something that a node must know of.
const Current = 6

// LowestNode is the lowest number of a node from which an agent takes commands.
const LowestNode = 5

// The numbers that never change. docs/reference/agent-update.md has what they promise.
const (
	// First is the number of an agent that sends none. It begins a command at once, and announces nothing.
	First = 1
	// Announcing is the number from which an agent asks before it changes its machine, and follows api.Terms.
	Announcing = 2
	// AllCommands is the number from which an agent gets more than its update, and its scans count. It does not
	// follow Current: a command that needs more gets a case in Lowest.
	AllCommands = 5
)

// AtOnce is the number from which an agent follows api.Terms.AtOnce. Earlier ones roll back in their windows.
const AtOnce = 6

// Repairs is the number from which an agent sets api.SoakReport.Repaired.
const Repairs = 6

// Irreversible is the number from which an agent follows api.Install.Irreversible. Earlier ones would undo such a version.
const Irreversible = 6

// KeepsIrreversible reports whether an agent with a number may get an install of an irreversible version. The number 0
// is taken to be current.
func KeepsIrreversible(number int) bool { return number == 0 || number >= Irreversible }

// RollsBackAtOnce reports whether an agent with a number can begin a rollback outside of its windows. The number 0 is
// taken to be current.
func RollsBackAtOnce(number int) bool { return number == 0 || number >= AtOnce }

// Lowest returns the lowest number with which an agent carries out a kind of command correctly.
func Lowest(kind api.Kind) int {
	if kind == api.KindUpdateAgent {
		return First
	}
	return AllCommands
}

// UpdateOnly reports whether an agent with a number gets nothing but its update. The number 0 stands for an agent that
// no node has seen, which is taken to be current.
func UpdateOnly(number int) bool { return number != 0 && number < AllCommands }

// Of returns the number of an agent from the one that it has sent, and from whether its poll has api.QueryAnnounces.
func Of(sent int, announces bool) int {
	if announces {
		return max(sent, Announcing)
	}
	return max(sent, First)
}
