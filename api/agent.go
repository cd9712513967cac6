package api

import "time"

// Agent is an enrolled machine. Presence and Inventory are not part of the
// replicated record: the node that answers a request adds them.
type Agent struct {
	ID         string            `json:"id" cbor:"1,keyasint"`
	Region     string            `json:"region" cbor:"2,keyasint"`
	Labels     map[string]string `json:"labels,omitempty" cbor:"3,keyasint,omitempty"` // what selectors, scopes and layers of settings match
	EnrolledAt time.Time         `json:"enrolled_at" cbor:"4,keyasint"`
	// KeyID is the SHA-256 of the agent's public key (SubjectPublicKeyInfo), in
	// lower-case hex. Nodes refuse a certificate for any other key.
	KeyID string `json:"key_id" cbor:"5,keyasint"`
	// Machine is a hash of the machine's own id, or empty if it has none.
	Machine string `json:"machine,omitempty" cbor:"40,keyasint,omitempty"`
	// RevokedAt is when the agent was revoked; zero while it is a member.
	RevokedAt time.Time `json:"revoked_at,omitzero" cbor:"41,keyasint,omitzero"`

	// EnrolledRegion is the region in which the agent enrolled, if an operator has moved it since.
	EnrolledRegion string `json:"enrolled_region,omitempty" cbor:"42,keyasint,omitempty"`

	Presence *Presence `json:"presence,omitempty" cbor:"-"`
	// Condition says whether the machine is all right.
	Condition *Condition `json:"condition,omitempty" cbor:"-"`
	// Inventory is the result of the last scan. Listings omit it.
	Inventory *Inventory `json:"inventory,omitempty" cbor:"-"`
	// Commands are the unfinished ones. Listings omit them.
	Commands []Command `json:"commands,omitempty" cbor:"-"`
	// Conditions are those of the readiness at the last poll (see Readiness.Conditions).
	Conditions []string `json:"conditions,omitempty" cbor:"-"`
	// Caps is set only in a listing that asks for it.
	Caps *AgentCaps `json:"caps,omitempty" cbor:"-"`
}

// AgentCaps has the values of the settings that limit an agent's bandwidth. The machine's own limits can be stricter.
type AgentCaps struct {
	Download string `json:"download"`           // the highest rate of receiving
	Upload   string `json:"upload"`             // the highest rate of sending
	Schedule string `json:"schedule,omitempty"` // the limits by time of day
}

// MoveRequest moves an agent to another region.
type MoveRequest struct {
	Region string `json:"region"`
}

// Presence is what a node knows from an agent's last poll. It is soft state, not
// replicated: the node that answers a listing collects it from the other nodes.
type Presence struct {
	AgentID  string    `json:"agent_id"`
	Node     string    `json:"node"`
	LastPoll time.Time `json:"last_poll"`
	// NextPoll is when the agent polls again, counted from LastPoll, as its node told it.
	NextPoll  Duration    `json:"next_poll,omitempty"`
	Activity  Activity    `json:"activity"`
	Version   string      `json:"version"` // of the agent binary
	Installed []Installed `json:"installed,omitempty"`
	Progress  []Progress  `json:"progress,omitempty"`
	Readiness *Readiness  `json:"readiness,omitempty"`
	Machine   Machine     `json:"machine,omitzero"`
	// Waiting says why the last poll did not lease the agent's pending commands.
	Waiting []Waiting `json:"waiting,omitempty"`
	// Drift lists the artifacts of which the agent does not have the assigned version.
	Drift []Drift `json:"drift,omitempty"`
	// Process is the process that sent the poll.
	Process Process `json:"process,omitzero"`
	// Copies has the addresses of the processes that poll with the identity of this
	// agent, if there are several: its data directory was copied.
	Copies []string `json:"copies,omitempty"`
	// Protocol is that of PollRequest, or what the node has derived for an agent that sends none.
	Protocol int `json:"protocol,omitempty"`
	// SettingsVersion is that of the settings that the agent had.
	SettingsVersion uint64 `json:"settings_version,omitempty"`
	// StartedBy is that of PollRequest.
	StartedBy string `json:"started_by,omitempty"`
	// Signed is TrustSeen.Signed.
	Signed SignedVersions `json:"signed,omitzero"`
}

// Process identifies a process of an agent by a random name.
type Process struct {
	Instance string    `json:"instance"` // the random name
	Addr     string    `json:"addr"`     // the address from which it polled
	Since    time.Time `json:"since"`    // its first poll at this node
	// Restarts counts the preceding agent processes that each ran for a few minutes at most. It is
	// reset to 0 once the current process has run for longer.
	Restarts int `json:"restarts,omitempty"`
}

// Machine is what a machine reports about itself. Agents compare it with the signed
// constraints of a payload (TargetFor); no node can change it.
type Machine struct {
	OS   string `json:"os,omitempty"`   // GOOS
	Arch string `json:"arch,omitempty"` // GOARCH
	// Labels are the labels that the agent enrolled with, or that were set on the
	// machine itself since. Selectors use the cluster's labels of the agent, which
	// may differ.
	Labels map[string]string `json:"labels,omitempty"`
	// Zone is the machine's time zone, such as Europe/Berlin, and Windows are those of its own configuration, in
	// the format of ParseWindows.
	Zone    string `json:"zone,omitempty"`
	Windows string `json:"windows,omitempty"`
}

// Validate returns a CodeInvalid error for a value that no machine can report.
func (m *Machine) Validate() error {
	for _, word := range []string{m.OS, m.Arch} {
		if word != "" {
			if err := CheckID("machine", word); err != nil {
				return err
			}
		}
	}
	if len(m.Zone) > maxZone || len(m.Windows) > MaxWindows*2*maxZone {
		return Errorf(CodeInvalid, "the time zone or the windows of the machine are too long")
	}
	return CheckLabels(m.Labels)
}

// Waiting says why a node keeps a command from its agent, or from beginning its change.
type Waiting struct {
	CommandID string `json:"command_id"`
	Reason    string `json:"reason"`
	// Code says the same as Reason, to programs.
	Code WaitCode `json:"code,omitempty"`
	// Machine is that of Wait.
	Machine string `json:"machine,omitempty"`
}

// Activity is what an agent is doing. It decides how soon the agent polls again.
type Activity string

// The activities of an agent.
const (
	ActivityIdle        Activity = "idle"
	ActivityDownloading Activity = "downloading"
	ActivityInstalling  Activity = "installing"
	ActivityFailing     Activity = "failing"
	ActivityDegraded    Activity = "degraded" // the machine cannot do its work, see Readiness
	// ActivitySilent says that the agent has missed its last polls. Nodes set it in their
	// answers; agents never report it.
	ActivitySilent Activity = "silent"
)

// Installed is an artifact that is installed on a machine.
type Installed struct {
	Name     string `json:"name"`
	Version  string `json:"version"`
	SHA256   string `json:"sha256"`             // empty if files of the version are missing, or its install has not succeeded
	Previous string `json:"previous,omitempty"` // the version that a rollback returns to
}

// Progress describes a running command. It is soft state.
type Progress struct {
	CommandID string   `json:"command_id"`
	Phase     Phase    `json:"phase"`
	Transfer  Transfer `json:"transfer"`
	// Waiting says why the command cannot continue at the moment, such as a full disk.
	Waiting string `json:"waiting,omitempty"`
	// Code is that of Waiting.
	Code WaitCode `json:"code,omitempty"`
	// Change is an announcement that no node has answered yet; see Command.Announce.
	Change *Change `json:"change,omitempty"`
}

// Report is one state change of a command, as its agent reports it. The report
// stays in the agent's journal until a node acknowledges it. The report of a
// scheduled scan has an Inventory and no CommandID.
type Report struct {
	// ID is unique per agent, so that a node counts a repeated report once.
	ID        string    `json:"id" cbor:"1,keyasint"`
	CommandID string    `json:"command_id" cbor:"2,keyasint"`
	State     State     `json:"state" cbor:"3,keyasint"`
	At        time.Time `json:"at" cbor:"4,keyasint"` // the agent's clock
	Failure   *Failure  `json:"failure,omitempty" cbor:"5,keyasint,omitempty"`
	Transfer  *Transfer `json:"transfer,omitempty" cbor:"6,keyasint,omitempty"`
	// Log is the output and the steps of the execution. It comes with a terminal
	// state.
	Log *ExecutionLog `json:"log,omitempty" cbor:"7,keyasint,omitempty"`
	// CancelRefused says why the agent continues although it was asked to cancel.
	CancelRefused string `json:"cancel_refused,omitempty" cbor:"8,keyasint,omitempty"`
	// Inventory is the result of a scan.
	Inventory *Inventory `json:"inventory,omitempty" cbor:"9,keyasint,omitempty"`
}

// MaxReports is the largest number of reports in one poll.
const MaxReports = 64

// PollRequest is everything that an agent tells a node, in one request.
type PollRequest struct {
	// Protocol says what the agent can do. It rises with each release that adds to that. An agent that sends none
	// gets only its own update.
	Protocol     int         `json:"protocol,omitempty"`
	AgentVersion string      `json:"agent_version"`
	Activity     Activity    `json:"activity"`
	Installed    []Installed `json:"installed,omitempty"`
	// Held lists the unfinished commands in the agent's journal. If a leased
	// command is not among them, the response that carried it was lost, and the
	// node leases it again under the same id.
	Held            []string   `json:"held,omitempty"`
	Reports         []Report   `json:"reports,omitempty"`
	Progress        []Progress `json:"progress,omitempty"`
	Readiness       *Readiness `json:"readiness,omitempty"`
	Machine         Machine    `json:"machine,omitzero"`
	LastIndex       uint64     `json:"last_index"`
	SettingsVersion uint64     `json:"settings_version"`
	Trust           TrustSeen  `json:"trust,omitzero"`
	Incidents       []Incident `json:"incidents,omitempty"`
	// Swarms reports on the swarms that the agent took part in recently.
	Swarms []SwarmMember `json:"swarms,omitempty"`
	// Soaks answers PollResponse.Soak. A command is left out while its result is in doubt.
	Soaks []SoakReport `json:"soaks,omitempty"`
	// Seeding is nil unless the agent listens for swarm peers.
	Seeding *Seeding `json:"seeding,omitempty"`
	// Link is nil for agents that do not count their traffic.
	Link *Link `json:"link,omitempty"`
	// StartedBy is the version of the binary that the machine's service starts, if that has handed over to an update.
	StartedBy string `json:"started_by,omitempty"`
}

// Seeding takes the place of announces for complete payloads and for SiteSwarm.
type Seeding struct {
	// Port, Local and Metered are as in AnnounceRequest.
	Port    int      `json:"port"`
	Local   []string `json:"local,omitempty"`
	Metered bool     `json:"metered,omitempty"`
	// Digest names the list of complete payloads; it is empty for none. InfoHashes is that list, with 20 bytes for
	// each of at most MaxSeeded. It is sent after a change, and after PollResponse.WantsSeeding.
	Digest     string `json:"digest,omitempty"`
	InfoHashes []byte `json:"info_hashes,omitempty"`
}

// MaxSeeded is the largest number of payloads in Seeding.
const MaxSeeded = 512

// RejectedReport names a report that no node will ever accept. The agent drops it.
type RejectedReport struct {
	ID    string `json:"id"`
	Error *Error `json:"error"`
}

// PollResponse is everything that a node tells an agent.
type PollResponse struct {
	// Protocol is that of PollRequest, for the node.
	Protocol int              `json:"protocol,omitempty"`
	Commands []Command        `json:"commands,omitempty"`
	Accepted []string         `json:"accepted,omitempty"`
	Rejected []RejectedReport `json:"rejected,omitempty"`
	// Cancel lists commands that the agent holds and should cancel. The agent
	// answers each with a report: cancelled, or the reason why it continues.
	Cancel []string `json:"cancel,omitempty"`
	// Proceed and GiveBack answer each Progress.Change. The agent drops the commands in GiveBack
	// without a report, and keeps their downloads.
	Proceed  []string `json:"proceed,omitempty"`
	GiveBack []string `json:"give_back,omitempty"`
	// Waiting lists the commands in Progress that must not begin their change without another answer.
	Waiting []Waiting `json:"waiting,omitempty"`
	// Soak lists the succeeded commands whose soak has not ended. The agent keeps checking their results.
	Soak     []string `json:"soak,omitempty"`
	NextPoll Duration `json:"next_poll"`
	// StartSpread is the period over which this node's agents spread their first polls after a
	// restart, because they may all restart at once. It is 0 in small fleets.
	StartSpread Duration `json:"start_spread,omitempty"`
	// Now is the node's clock. Deadlines of commands refer to it.
	Now   time.Time  `json:"now,omitzero"`
	Nodes []NodeAddr `json:"nodes"`
	Index uint64     `json:"index"`
	// Settings is set when the agent's settings are out of date.
	Settings *AgentSettings `json:"settings,omitempty"`
	// Trust is set when the agent's CA bundle, revocation list or certificate is
	// out of date.
	Trust *TrustNews `json:"trust,omitempty"`
	// CutOff says that the node cannot reach the leader. The agent prefers any node that can. The response then
	// has no commands and answers no report, announcement or soak, and Index is the agent's own. Waiting has the stops
	// that the node knows, and ends none.
	CutOff bool `json:"cut_off,omitempty"`
	// Repeat names the poll and this answer. While the poll stays the same, the agent can send only that name
	// to this node. It may end with a secret for doing so, and must not be logged.
	Repeat string `json:"repeat,omitempty"`
	// WantsSeeding says that the node does not have the list that Seeding.Digest names.
	WantsSeeding bool `json:"wants_seeding,omitempty"`
	// Search is not 0 while the node looks for files that no node has. When it changes, the agent says which of them it has.
	Search uint32 `json:"search,omitempty"`
	// Bring asks the agent to upload these files now.
	Bring bool `json:"bring,omitempty"`
	// Allowance is nil unless the agent's site has one.
	Allowance *Allowance `json:"allowance,omitempty"`
}

// AgentSettings are the effective settings of one agent.
type AgentSettings struct {
	Version       uint64 `json:"version"`
	Debug         bool   `json:"debug"`
	DownloadLimit Rate   `json:"download_limit"`
	UploadLimit   Rate   `json:"upload_limit"`
	// Values are the settings that apply to agents and differ from their defaults,
	// with all layers merged.
	Values map[SettingKey]string `json:"values,omitempty"`
}

// Settings returns the values in the form that can be read by key.
func (s AgentSettings) Settings() Settings { return Settings{Version: s.Version, Values: s.Values} }

// NewAgentSettings selects from effective settings those that apply to agents. The origins tell an agent
// whether it can refresh package lists through the mesh.
func NewAgentSettings(s Settings) AgentSettings {
	out := AgentSettings{
		Version: s.Version, Debug: s.Bool(SettingDebug),
		DownloadLimit: s.Rate(SettingAgentDownload), UploadLimit: s.Rate(SettingAgentUpload),
		Values: map[SettingKey]string{},
	}
	for k, v := range s.Values {
		spec, ok := Spec(k)
		ofAgents := spec.Scope == ScopeAgent || spec.Scope == ScopeEvery
		forScans := k == SettingMirrorOrigins || k == SettingSecuritySources
		if ok && (ofAgents || forScans) {
			out.Values[k] = spec.Portable(v)
		}
	}
	return out
}

// AnnounceRequest tells a tracker that the caller takes part in a swarm. The
// caller's identity comes from its certificate.
type AnnounceRequest struct {
	Port int   `json:"port"` // port on which it accepts peers; the tracker takes the host from the connection
	Left int64 `json:"left"` // bytes still missing (BEP 3)
	// Local lists the caller's own IP addresses, most likely first, for the other machines of its
	// site: behind a NAT router they cannot use the address that the request comes from.
	// Agents that send no addresses do not divide the pieces within their site.
	Local []string `json:"local,omitempty"`
	// Neighbours is how many machines of its site the caller is connected to in this swarm.
	Neighbours int `json:"neighbours,omitempty"`
	// Metered says that traffic on the caller's link costs money.
	Metered bool `json:"metered,omitempty"`
	// Crosses says that the caller itself uses the link of its site now, and not only a node inside the site.
	Crosses bool `json:"crosses,omitempty"`
}

// SiteSwarm is an info hash that belongs to no payload. Agents announce it to find the other machines
// of their site, whichever payloads those machines have.
const SiteSwarm = "0000000000000000000000000000000000000000"

// MaxLocal is how many of an agent's own addresses are passed on.
const MaxLocal = 4

// SwarmPeer is a member of a swarm. ID and Node come from the peer's certificate.
type SwarmPeer struct {
	ID   string `json:"id"`
	Node bool   `json:"node"`
	Addr string `json:"addr"` // host:port
	// SameSite reports whether the caller and the peer are in the same local
	// network.
	SameSite bool `json:"same_site,omitempty"`
	// Local lists addresses (host:port) of the peer within the site, to try before Addr.
	Local []string `json:"local,omitempty"`
}

// AnnounceResponse lists peers to connect to.
type AnnounceResponse struct {
	Peers []SwarmPeer `json:"peers"`
	// Rank is the caller's position among the Size members of its region that still
	// miss pieces. Each member derives its own order of pieces from it.
	Rank     int      `json:"rank"`
	Size     int      `json:"size"`
	Interval Duration `json:"interval"`
	// SiteOnly tells the caller not to exchange pieces with agents of other sites:
	// its site has several machines, and gets one copy from the node.
	SiteOnly bool `json:"site_only,omitempty"`
	// Labelled reports, for SiteSwarm, that the caller has the label "site". In that case, being on the
	// same local network does not make another agent a neighbour.
	Labelled bool `json:"labelled,omitempty"`
	// Lease is the caller's share of the caps of its site, or nil if the site has
	// none.
	Lease *Lease `json:"lease,omitempty"`
}

// Lease is an agent's share of its site's bandwidth caps. It is valid for the
// duration For; after that the share may go to another agent.
type Lease struct {
	Download Rate     `json:"download"`
	Upload   Rate     `json:"upload"`
	For      Duration `json:"for"`
}

// LabelRequest changes an agent's labels. A key in both Set and Remove is set.
type LabelRequest struct {
	Set    map[string]string `json:"set,omitempty"`    // the labels to add or change
	Remove []string          `json:"remove,omitempty"` // the keys of the labels to remove
}
