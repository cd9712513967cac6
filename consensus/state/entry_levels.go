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
//   - If an old entry type gets a new effect, apply checks tx.hasLevel first, and keeps the old effect at
//     lower levels. The logs of released clusters contain such entries, and nodes replay them.

// Level is the highest log level that this version supports. The first change after a release that needs a new
// level raises it by one.
const Level = 13

// The levels at which features take effect. Each feature has a name, so that the code shows what it checks.
const (
	levelUpdates      = 3 // finished commands are counted in update metrics
	levelRoles        = 4 // metadata can belong to delegated roles
	LevelTokenLimits  = 6 // tokens limit the labels, the region and the ID that a new member can choose
	levelThefts       = 6 // the state remembers which keys a stolen node had
	levelSigned       = 6 // changes need an operator's signature
	levelAssignments  = 6 // the version of a rollout stays assigned after the rollout ends
	levelHaltWords    = 5 // a halted rollout says "finished agents" instead of "ended agents"
	levelShared       = 7 // inventories share their common parts, and keep the api.Inventory fields added after level 6
	levelImages       = 8 // rollouts can prefetch container images, and inventories list images
	levelPatches      = 9 // patch sets can have a dry run, and execution logs say which packages were kept back
	levelScans        = 9 // agents scan without a command, and a failed scan is recorded beside the last successful one
	levelRollbacks    = 9 // a rollback changes each agent's assignment once that agent has rolled back
	levelMoves        = 9 // agents can be moved to another region
	levelAlternatives = 9 // selectors can name several values of a label
	levelEvents       = 9 // the leader records events
	levelCodes        = 9 // the state stores codes instead of sentences for why something halted or timed out
	levelDerived      = 9 // every field of a change is derived from the operator's request; see requests

	levelTotals      = 10 // transfer totals include the bytes received over HTTPS, the bytes saved, and why no delta was used
	levelLongReasons = 10 // the failure messages of earlier tries and of scans are no longer shortened
	levelLate        = 10 // a result that arrives after its command has timed out is stored too
	levelRestores    = 10 // a restored cluster can skip to metadata versions above those that signers and agents have seen

	levelFounder    = 11 // the key of the first operator can be renewed
	levelLasting    = 11 // when a temporary setting expires, the previous value returns
	levelCompressor = 11 // transfers count the files whose compression cannot be reproduced

	levelCorrections  = 12 // broken machines get a new version first, and do not hold up a wave
	levelExtensions   = 12 // a yearly credential can be extended without a new key
	levelIssuers      = 12 // an identity provider can have a private CA, serve only viewers, and use the authorization code flow for them
	levelJobs         = 12 // the rules of identity providers can have wildcards, and an operator with a scope can publish
	levelUndone       = 12 // a rollback holds back all earlier rollouts of its version
	levelSourceStatus = 12 // scans store the status of each package source, and the vendor of updates that the source does not rate
	levelLostSets     = 12 // a scan can show that a machine has lost a patch set
	levelScopes       = 12 // a scope allows every change that concerns only its machines, also to an admin
	levelAbsent       = 12 // a command that times out while its machine is off is no failure
	levelLostResults  = 12 // a command of a stopped rollout does not time out if a restore has lost its result

	levelEndedServices = 13 // a report opens the event about the services that a reboot has ended
	levelRepairs       = 13 // an agent that has failed its soak can add the outcome of its rollback to the reason
	levelUnchanged     = 13 // a failure does not block package versions if it has changed nothing and names no package
	levelUnchecked     = 13 // scans store which package sources are used without a signature check
	levelEitherOrder   = 13 // a rollback blocks its patch set at once; neither a rollback nor an abort holds up a corrected set

	// levelReplacements is the level from which an enrolment token can let a new machine replace an enrolled one.
	levelReplacements = 13

	// LevelConditions is the level from which the event of a waiting rollout can name machines that miss their windows.
	LevelConditions = 13

	// LevelOutageWait is the level from which every node that may become the leader obeys api.SettingOutageWait.
	LevelOutageWait = 13

	// LevelStandby is the level from which the state stores a notifier's host, its partner notifier, and the last event
	// that it has mailed.
	LevelStandby = 13

	// LevelAgentUpdates is the level from which the version of an agent update stays assigned after its rollout, and can
	// be rolled back.
	LevelAgentUpdates = 12

	// LevelBlocks is the level from which the state knows the contents of patch sets, so that failures and successes
	// count for single package versions.
	LevelBlocks = protocol.LevelBlocks

	// levelCompactDeltas is the level from which the delta of an artifact can have a compact format.
	levelCompactDeltas = protocol.LevelCompactDeltas

	// levelPolicies is the level from which the runs of patch policies report their results to the cluster.
	levelPolicies = protocol.LevelPolicies

	// levelWholePolicies is the level from which the state also stores a policy's file, the timers that run it, and
	// whether it is paused.
	levelWholePolicies = protocol.LevelWholePolicies

	// LevelSilence is the level from which the cluster notices silent notifiers, ends the commands that an agent has
	// forgotten, and keeps the event about a rollout's failures after the rollout has ended.
	LevelSilence = 12

	// LevelAccess is the level from which people can use single sign-on, operators with a scope can pause and resume
	// their rollouts, rollouts have a reason, and audit records expire by age.
	LevelAccess = 11

	// levelPeople is the level from which the state stores a person's current name and email address, and the audit log
	// records the CI run of a job and the scope of a rollout's creator.
	levelPeople = 12

	// LevelStops is the level from which a pause, halt or abort applies to a rollout together with its follow-ups and
	// retries; see rollout_switch.go. From this level on, the change freezes of all settings layers also apply together.
	// Rows that follow these rules have the field Stops set.
	LevelStops = 11

	// LevelRelay is the level from which nodes answer requests that a relay node inside a site forwards.
	LevelRelay = 11

	// LevelEvidence is the level from which a wave counts an agent as a success only if it has made the change and stays
	// online, and agents check the conditions of their commands themselves. See rollout_evidence.go and
	// rollout_turns.go.
	LevelEvidence = 10

	// LevelCaveats is the level from which scans say why a machine cannot see updates or keeps an update back, and
	// operators can record an exception for a kept-back update.
	LevelCaveats = 10

	// LevelQuiet is the level from which an idle cluster sends less: Ticks are rare while nothing expires, non-voting
	// nodes get no heartbeats, and a coordinator's lease lasts until the leader ends it.
	LevelQuiet = 10

	// LevelNames is the level from which nodes serve the routes under their current names. At lower levels, nodes use
	// the old names in their requests.
	LevelNames = 9

	// LevelForms is the level from which nodes understand all the notations of settings that this version accepts, such
	// as 1,5GB. Each node validates a setting when it applies the entry, so this level rises with every new notation.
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

// hasLevel reports whether the cluster has reached a log level, which means that all of its nodes support it.
func (t *tx) hasLevel(level int) bool { return t.machine.Level() >= level }

// withLevel is a body whose fields may require a higher level than its type.
type withLevel interface{ level() int }

// LevelOf returns the cluster level that is required to propose an entry type.
func LevelOf(typ EntryType) int { return max(levels[typ], 1) }

// LevelOfBody returns the cluster level that is required to propose value. value is an entry struct of this package,
// or a pointer to one.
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

// LevelOfEntry returns the cluster level that is required to propose an encoded entry.
func LevelOfEntry(entry []byte) int {
	switch typ := TypeOfEntry(entry); typ {
	// Decode these types, because some of their fields need a higher level; they are rare, so decoding costs little.
	case TypeAccept, TypePutTrust, TypePublishArtifact, TypeCreateToken, TypeRemoveNode, TypePutOperator, TypePutProvider, TypeCreateRollout, TypeFollowUp, TypeReportPolicy, TypeNoteNotifier, TypeSigned:
		_, b, err := decodeEntry(entry)
		if err != nil {
			return LevelOf(typ) // cannot happen for an entry in the log: nodes only propose what they can decode
		}
		return LevelOfBody(b)
	default:
		return LevelOf(typ)
	}
}
