// Package api defines what operators, nodes and agents say to each other: the wire
// types, the error that crosses the wire, the correlation id in a context, and the
// HTTP client.
//
// It must never import another package of this module, and never hold behaviour
// that only one side needs.
//
// The structs carry two sets of tags. Operators and agents see the JSON names. The
// replicated log and its state store use CBOR (RFC 8949) with integer keys; a key
// must never be given to another field.
//
// Every exported name is a compatibility promise to Go programs, so a new name belongs here only if it
// is part of the wire protocol.
//
// # Index
//
//   - Calling a node: [Client], [List], [Error], [Problem], [SignedRequest]
//   - Values: [Bytes], [Duration], [Rate], [Selector], [Schedule], [Window]
//   - Agents: [Agent], [Presence], [Readiness], [AgentSummary]
//   - Enrolment: [Token], [EnrolAgentRequest], [EnrolNodeRequest]
//   - Polls: [PollRequest], [PollResponse], [Report], [SignedCommand]
//   - Nodes: [Node], [Health], [Region], [Theft]
//   - Operators: [Operator], [OperatorKey], [AuditRecord]
//   - Payloads: [Artifact], [Install], [HealthCheck], [TrustUpdate]
//   - Rollouts: [Rollout], [Plan], [Command], [ExecutionLog], [Assignment], [PoolTask]
//   - Transfers: [Swarm], [Transfer], [Content], [MirrorNode], [ImageObject]
//   - Sites: [Site], [Bill], [Link], [Allowance]
//   - Patching: [Inventory], [Package], [Patch], [PatchSet], [PatchResult], [Fixes], [Compliance]
//   - Settings: [Settings], [SettingSpec], [SettingsLayer]
//   - Monitoring: [FleetEvent], [LogLine], [UpdateMetrics]
package api
