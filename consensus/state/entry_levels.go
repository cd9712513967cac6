package state

import "redflag/internal/wire/protocol"

// Every node applies the same log, so all nodes must change the state in the same way, even while
// their versions differ. Levels ensure this: each version knows one level, each node
// announces its level, and the cluster uses a level once all of its nodes know it. The level is part
// of the replicated state, so it rises at the same entry on every node, and never falls.
//
// Anything that a version applies, stores or refuses differently from the previous version
// belongs to the new version's level:
//
//   - A new entry type is listed in levels. It is never proposed below its level.
//   - For a field that older versions would ignore, the body has a level method; see withLevel.
//   - If an old entry type gets a new effect, apply checks tx.uses first, and keeps the old effect at
//     lower levels. The logs of released clusters contain such entries, and nodes replay them.

// Level is the level of this version. It is raised once for each released version, by the
// first change that needs it.
const Level = 13

// The levels at which features take effect. Each feature has a name, so that the code shows what it checks.
const (
	levelUpdates      = 3 // finished commands are counted in update metrics
	levelRoles        = 4 // metadata can belong to delegated roles
	LevelTokenLimits  = 6 // tokens limit the labels, the region and the ID that a new member can choose
	levelThefts       = 6 // the state remembers which keys a stolen node had
	levelSigned       = 6 // changes need an operator's signature
	levelAssignments  = 6 // a rollout leaves an assignment behind
	levelHaltWords    = 5 // a halted rollout says "finished agents" instead of "ended agents"
	levelShared       = 7 // inventories share their common parts, and keep the api.Inventory fields added after level 6
	levelImages       = 8 // rollouts can prefetch images, which are not published, and inventories have images
	levelPatches      = 9 // patch sets can be rehearsed, and execution logs say which packages were kept back
	levelScans        = 9 // agents scan without a command, and a failed scan is recorded beside the last successful one
	levelRollbacks    = 9 // a rollback changes each agent's assignment once that agent has rolled back
	levelMoves        = 9 // agents can be moved to another region
	levelAlternatives = 9 // selectors can name several values of a label
	levelEvents       = 9 // the leader records events
	levelCodes        = 9 // the state stores codes instead of sentences for why something halted or timed out
	levelDerived      = 9 // every field of a change is derived from the operator's request; see requests

	levelTotals      = 10 // transfer totals include the bytes received over HTTPS, the bytes saved, and why no more
	levelLongReasons = 10 // earlier tries and scans keep whole reasons
	levelLate        = 10 // a result that comes after its command has timed out is stored beside that state
	levelRestores    = 10 // a restored cluster catches up with what signers and agents have seen

	levelFounder    = 11 // the founder's key can be renewed
	levelLasting    = 11 // a setting that expires gives way to the value that it has covered
	levelCompressor = 11 // transfers count the files whose compression cannot be reproduced

	levelCorrections  = 12 // broken machines go first, and no wave waits for them in vain
	levelExtensions   = 12 // a yearly credential can be extended without a new key
	levelIssuers      = 12 // a provider can have a private CA, serve only viewers, and give them the code flow
	levelJobs         = 12 // providers are Extended, and an operator with a scope can publish
	levelUndone       = 12 // a rollback holds back all earlier rollouts of its version
	levelSourceStatus = 12 // scans keep the status of each source, and which updates their source does not judge
	levelLostSets     = 12 // a scan can show that a machine has lost a patch set
	levelScopes       = 12 // a scope allows every change that concerns only its machines, also to an admin
	levelAbsent       = 12 // a command that times out while its machine is off is no failure
	levelLostResults  = 12 // a command whose result a restore has lost does not time out while its rollout is stopped

	levelEndedServices = 13 // a report opens the event about the services that a reboot has ended
	levelRepairs       = 13 // a machine that has failed its soak can add what has come of its rollback
	levelUnchanged     = 13 // a failure that has changed nothing and names no package blocks no version
	levelUnchecked     = 13 // scans keep which sources need no signature
	levelEitherOrder   = 13 // a rollback blocks its set at once, and neither it nor an abort holds up the correction

	// levelReplacements is the level from which a token can give a new machine the place of an enrolled one.
	levelReplacements = 13

	// LevelConditions is the level from which the event of a waiting rollout can name machines that miss their windows.
	LevelConditions = 13

	// LevelStandby is the level from which the state has the computer of a notifier, its partner, and how far it has mailed.
	LevelStandby = 13

	// LevelAgentUpdates is the level from which an update of the agent leaves an assignment, and can be rolled back.
	LevelAgentUpdates = 12

	// LevelBlocks is the level from which the state knows the contents of patch sets, so that harm and proof belong to
	// package versions.
	LevelBlocks = protocol.LevelBlocks

	// levelCompactDeltas is the level from which the delta of an artifact can have a compact format.
	levelCompactDeltas = protocol.LevelCompactDeltas

	// levelPolicies is the level from which runs report their policies.
	levelPolicies = protocol.LevelPolicies

	// levelWholePolicies is the level from which the state has the file, the timers and the pause of a policy.
	levelWholePolicies = protocol.LevelWholePolicies

	// LevelSilence is the level from which the cluster watches its notifiers, ends the commands that an agent has
	// forgotten, and keeps the event of a rollout's failures for longer than the rollout.
	LevelSilence = 12

	// LevelAccess is the level from which people sign in at providers, operators with a scope steer their rollouts,
	// rollouts have a reason, and the audit log is kept by age.
	LevelAccess = 11

	// levelPeople is the level from which the state has a person's present name and address, and the audit log has the
	// run of a job and the scope of a rollout's creator.
	levelPeople = 12

	// LevelStops is the level from which an assignment owns the switch, the plan and the tally of its rollouts, and
	// the freezes of all layers add up; see rollout_switch.go. Rows that follow its rules have the field Stops.
	LevelStops = 11

	// LevelRelay is the level from which nodes answer the requests that a node inside a site passes on.
	LevelRelay = 11

	// LevelEvidence is the level from which a wave counts only agents that have changed and are still
	// there, and agents check the terms of their commands; see rollout_evidence.go and rollout_turns.go.
	LevelEvidence = 10

	// LevelCaveats is the level from which scans say why a machine cannot see updates or keeps one back, and
	// operators can accept the latter.
	LevelCaveats = 10

	// LevelQuiet is the level from which Ticks are rare while they have no work, a node that must not vote gets
	// no heartbeats, and the leases of coordinators last as long as there is a leader that does not end them.
	LevelQuiet = 10

	// LevelNames is the level from which nodes serve the routes under their current names. Below it,
	// nodes use the old names in their requests.
	LevelNames = 9

	// LevelForms is the level from which nodes read settings in all the forms that this version accepts, such as 1,5GB.
	// Each node validates a setting when it applies the entry, so this level rises with every new form.
	LevelForms = 11

	// LevelSources is the level from which inventories name the hosts of package sources.
	LevelSources = 6

	// LevelPlatforms is the level from which nodes accept targets metadata with Windows installers
	// and system images.
	LevelPlatforms = 9
)

// levels maps each entry type that was added after level 1 to its level.
var levels = map[EntryType]int{
	TypeBatch: 2, TypeLabelAgent: 4, TypeAssignCoordinators: 4, TypeWithdrawAgent: 5, TypeRotateSealingKey: 6,
	TypeSigned: levelSigned, TypeUpgradeOperator: levelSigned, TypeRecoverOperator: levelSigned,
	TypeFollowUp: levelAssignments, TypeUnassign: levelAssignments, TypeSetOffline: levelAssignments, TypeMoveAgent: levelMoves,
	TypeRecordEvent: levelEvents, TypeHandleEvent: levelEvents, TypeNoteNotifier: LevelSilence,
	TypeAnnounceChange: LevelEvidence, TypeEndSoak: LevelEvidence, TypeSetSilent: LevelEvidence, TypeReplaceCommand: LevelEvidence,
	TypeMakeWay: levelCorrections, TypeExtendOperator: levelExtensions,
	TypeRecordRestore: levelRestores, TypeRecordBackup: levelRestores, TypeAdmitAgent: levelRestores,
	TypeAccept: LevelCaveats, TypeWithdrawException: LevelCaveats,
	TypePutProvider: LevelAccess, TypeRemoveProvider: LevelAccess, TypeWitnessKeys: LevelAccess, TypeSignIn: LevelAccess, TypeSignOut: LevelAccess,
	TypeDescribeSet: LevelBlocks, TypeNoteLate: LevelBlocks, TypeSeeLate: LevelBlocks,
	TypeReportPolicy: levelPolicies, TypePausePolicy: levelWholePolicies, TypeRemovePolicy: levelWholePolicies,
}

// uses reports whether the cluster uses a level, which means that all of its nodes know it.
func (t *tx) uses(level int) bool { return t.machine.Level() >= level }

// withLevel is a body whose fields may require a higher level than its type.
type withLevel interface{ level() int }

// LevelOf returns the cluster level that is required to propose an entry type.
func LevelOf(typ EntryType) int { return max(levels[typ], 1) }

// LevelOfBody returns the cluster level that is required to propose value, a struct
// of this package or a pointer to one.
func LevelOfBody(value any) int {
	level := 1
	if b, ok := value.(body); ok {
		level = LevelOf(b.entryType())
	}
	if b, ok := value.(withLevel); ok {
		level = max(level, b.level())
	}
	return level
}

// LevelOfEntry is LevelOfBody for an encoded entry.
func LevelOfEntry(entry []byte) int {
	switch typ := TypeOfEntry(entry); typ {
	case TypeAccept, TypePutTrust, TypePublishArtifact, TypeCreateToken, TypeRemoveNode, TypePutOperator, TypePutProvider, TypeCreateRollout, TypeFollowUp, TypeReportPolicy, TypeNoteNotifier, TypeSigned: // these types are rare, and some of their fields need a higher level
		_, b, err := decodeEntry(entry)
		if err != nil {
			return LevelOf(typ) // it is in no log: nodes only propose what they can decode
		}
		return LevelOfBody(b)
	default:
		return LevelOf(typ)
	}
}
