package api

import "time"

// Programs that were written for earlier versions use these identifiers.

// KindUpdatePackage brought one package of the operating system to its newest version. Agents of
// today install patch sets instead, and refuse it.
const KindUpdatePackage Kind = "update_package"

// Looks is OnlyReads.
//
// Deprecated: use OnlyReads.
func (k Kind) Looks() bool { return k.OnlyReads() }

// Holds is CheckLayer.
//
// Deprecated: use CheckLayer.
func (s SettingSpec) Holds(l SettingsLayer) error { return s.CheckLayer(l) }

// Outdated is what GET /v1/agent-updates answered before it became a list of artifacts.
//
// Deprecated: use OutdatedArtifact and PatchList.
type Outdated struct {
	Agents    int                `json:"agents"`
	Scanned   int                `json:"scanned"`
	Pending   int                `json:"pending"`
	Oldest    time.Time          `json:"oldest,omitzero"`
	Items     []OutdatedPackage  `json:"items"`
	Artifacts []OutdatedArtifact `json:"artifacts"`
}

// OutdatedPackage is a package of the operating system that some machines have in an older version.
//
// Deprecated: use Patch.
type OutdatedPackage struct {
	Name      string `json:"name"`
	Candidate string `json:"candidate"`
	Security  bool   `json:"security"`
	Agents    int    `json:"agents"`
	Example   string `json:"example"`
}

// CreateOperatorResponse has the API token of a new operator whose key the node made.
type CreateOperatorResponse struct {
	Operator Operator `json:"operator"`
	Token    string   `json:"token"`
}

// LoginRequest opened a browser session with an API token.
//
// Deprecated: nodes have no sessions. OperatorKey.Authorize signs each request.
type LoginRequest struct {
	Token string `json:"token"`
}

// Session was the answer to a LoginRequest.
//
// Deprecated: nodes have no sessions. OperatorKey.Authorize signs each request.
type Session struct {
	Operator  Operator  `json:"operator"`
	CSRF      string    `json:"csrf"`
	ExpiresAt time.Time `json:"expires_at"`
}
