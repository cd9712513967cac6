// Package protocol numbers what agents and nodes can do in a poll. Each side sends its number, and the other compares
// it with these constants.
//
// A feature must never be guessed from the absence of a field.
package protocol

// The history of the number.
const (
	// First is that of agents up to 1fa3513. They work on one command at a time, begin it at once, and count no traffic.
	First = 1
	// Terms is that of b90709c. Such an agent announces its changes, follows api.Terms, applies deltas of compressed
	// files, and knows monthly windows and freezes. It says so with api.QueryAnnounces.
	Terms = 2
	// Calendars is the first number that is sent. Such an agent names the codes of its waits, its time zone and its own
	// windows. It knows windows on a date, after a monthly day, and in its own zone. It applies deltas that look
	// into zip files. It enforces the limit of a role that signs only patch sets, and knows withdrawals.
	Calendars = 3
	// Releases is the number from which an agent skips the indexes of a patch set that are for other releases, and
	// reports api.PatchVersions. It obeys the stops of a node that is cut off.
	Releases = 4
	// Restarts is the number from which an agent restarts the services of api.Install.Restart.
	Restarts = 5
	// Fixes is the number from which an agent follows api.Terms.IgnoreWindowsUntil.
	Fixes = Restarts
	// Exclusions is the number from which an agent keeps the packages back that are excluded on its machine.
	Exclusions = Restarts
	// EarlyDownloads is the number from which an agent follows api.Terms.DownloadEarly.
	EarlyDownloads = Restarts
	// StoresOnce is the number from which an agent on Linux installs an uncompressed file without a copy.
	StoresOnce = Restarts

	// Current is the number of this version.
	Current = Restarts
)

// LevelWithdrawals is the level of the log from which nodes follow withdrawals, and the limit of a role that signs only
// patch sets. Signers ask for it, because earlier nodes accept such metadata and ignore both.
const LevelWithdrawals = 11

// LevelBlocks is the level of the log from which nodes know the contents of patch sets, block versions, and list late machines.
const LevelBlocks = 12

// LevelCompactDeltas is the level of the log from which nodes keep and serve the compact format of signed deltas.
const LevelCompactDeltas = 12

// LevelRestarts is the level of the log from which nodes keep a version that restarts services from agents below Restarts.
const LevelRestarts = 13

// LevelIgnoreWindows is the level of the log from which a rollout can lift the maintenance windows.
const LevelIgnoreWindows = 13

// LevelEarlyDownloads is the level of the log from which a rollout can have api.Plan.DownloadEarly.
const LevelEarlyDownloads = 13

// LevelExclusions is the level of the log from which nodes know exclusions.
const LevelExclusions = 13

// Of returns the number of the other side: the one that it has sent, or else by whether it knows the features of Terms.
func Of(sent int, terms bool) int {
	switch {
	case sent >= Calendars:
		return sent
	case terms:
		return Terms
	}
	return First
}
