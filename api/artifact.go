package api

import "time"

// Artifact is one published version of a named payload. Nodes use it to place and
// list payloads. Agents do not trust it: they install what the signed TUF target of
// the same path describes.
type Artifact struct {
	Name        string    `json:"name" cbor:"1,keyasint"`
	Version     string    `json:"version" cbor:"2,keyasint"`
	Length      int64     `json:"length" cbor:"3,keyasint"`
	SHA256      string    `json:"sha256" cbor:"4,keyasint"`    // lower-case hex
	InfoHash    string    `json:"info_hash" cbor:"5,keyasint"` // BEP 3, lower-case hex
	PieceLength int64     `json:"piece_length" cbor:"6,keyasint"`
	PublishedAt time.Time `json:"published_at" cbor:"7,keyasint"`                     // when it was published
	PublishedBy string    `json:"published_by,omitempty" cbor:"8,keyasint,omitempty"` // the operator who published it
	// OriginNode is the node that received the upload and seeded it first.
	OriginNode string `json:"origin_node" cbor:"9,keyasint"`
	// Coding describes how machines decode the payload. If it is nil, Length and
	// SHA256 are also those of the installed payload.
	Coding *Coding `json:"coding,omitempty" cbor:"10,keyasint,omitempty"`
	// Deltas are patches from earlier versions to this one.
	Deltas []Delta `json:"deltas,omitempty" cbor:"11,keyasint,omitempty"`
}

// Content returns the length and the SHA-256 of the payload as machines install it.
func (a *Artifact) Content() (length int64, sha256 string) {
	if a.Coding != nil {
		return a.Coding.Length, a.Coding.SHA256
	}
	return a.Length, a.SHA256
}

// OfDelta returns an artifact that describes the patch d of a, so that nodes can
// place and list a patch like any payload.
func (a *Artifact) OfDelta(d Delta) Artifact {
	out := *a
	out.Length, out.SHA256, out.InfoHash, out.PieceLength = d.Length, d.SHA256, d.InfoHash, d.PieceLength
	out.Coding, out.Deltas = nil, nil
	return out
}

// Delta is a patch from an earlier version to the artifact's version. It is signed
// as a TUF target of its own, at DeltaPath.
type Delta struct {
	FromVersion string `json:"from_version" cbor:"1,keyasint"` // the version that the patch applies to
	FromSHA256  string `json:"from_sha256" cbor:"2,keyasint"`  // the SHA-256 of that version's payload
	Length      int64  `json:"length" cbor:"3,keyasint"`
	SHA256      string `json:"sha256" cbor:"4,keyasint"` // of the patch
	InfoHash    string `json:"info_hash" cbor:"5,keyasint"`
	PieceLength int64  `json:"piece_length" cbor:"6,keyasint"`
	// Compact is the same patch in the compact format; nil if there is none.
	Compact *CompactDelta `json:"compact,omitempty" cbor:"7,keyasint,omitempty"`
}

// CompactDelta is a second file for a delta, which is shorter and takes longer to apply. It has no TUF target of its
// own, because every agent must be able to read the metadata of its own update, and some refuse an unknown form of path.
type CompactDelta struct {
	Length      int64  `json:"length" cbor:"1,keyasint"`       // of the patch, in bytes
	SHA256      string `json:"sha256" cbor:"2,keyasint"`       // of the patch
	InfoHash    string `json:"info_hash" cbor:"3,keyasint"`    // BEP 3, lower-case hex
	PieceLength int64  `json:"piece_length" cbor:"4,keyasint"` // in bytes
}

// DeltaFiles returns a Delta for each file of the artifact's deltas, so two for a delta that has both formats.
func (a *Artifact) DeltaFiles() []Delta {
	var files []Delta
	for _, d := range a.Deltas {
		files = append(files, d)
		if c := d.Compact; c != nil {
			files = append(files, Delta{
				FromVersion: d.FromVersion, FromSHA256: d.FromSHA256,
				Length: c.Length, SHA256: c.SHA256, InfoHash: c.InfoHash, PieceLength: c.PieceLength,
			})
		}
	}
	return files
}

// MaxDeltas is the largest number of deltas to one version.
const MaxDeltas = 32

// CodingMethod is how a payload is compressed for transport.
type CodingMethod string

// The coding methods.
const (
	CodingZstd  CodingMethod = "zstd"  // RFC 8878, window of at most 8 MiB
	CodingDelta CodingMethod = "delta" // a patch against an earlier version, see package internal/deltas/rebuild
)

// Coding describes how to decode a target before it is installed. It is signed, so
// that decoding stops at the length that the operator measured.
type Coding struct {
	Method CodingMethod `json:"method" cbor:"1,keyasint"`
	Length int64        `json:"length" cbor:"2,keyasint"` // of the decoded payload
	SHA256 string       `json:"sha256" cbor:"3,keyasint"` // of the decoded payload, lower-case hex
	// From is the installed payload that a delta applies to; nil for other methods.
	From *CodingFrom `json:"from,omitempty" cbor:"4,keyasint,omitempty"`
}

// CodingFrom identifies the installed payload that a delta applies to.
type CodingFrom struct {
	Version string `json:"version" cbor:"1,keyasint"`
	Length  int64  `json:"length" cbor:"2,keyasint"`
	SHA256  string `json:"sha256" cbor:"3,keyasint"`
}

// TargetPath returns the artifact's path in the TUF repository.
func TargetPath(name, version string) string { return name + "/" + version }

// DeltaPath returns the TUF path of the patch to a version from the payload with
// this SHA-256. A version cannot contain '~', so the path is unambiguous.
func DeltaPath(name, version, fromSHA256 string) string {
	return TargetPath(name, version) + "~" + fromSHA256
}

// TargetCustom is the signed custom field of a TUF target. It binds the swarm to
// the signature: agents trust the info hash because the target is signed.
type TargetCustom struct {
	Name        string `json:"name"`
	Version     string `json:"version"`
	FileName    string `json:"file_name"`
	InfoHash    string `json:"info_hash"`
	PieceLength int64  `json:"piece_length"`
	// Install says how to install the payload; nil for a plain file.
	Install *Install `json:"install,omitempty"`
	// Coding says how to decode the target; nil if the target is the payload.
	Coding *Coding `json:"coding,omitempty"`
	// For restricts the machines that may install the payload; nil for no
	// restriction.
	For *TargetFor `json:"for,omitempty"`
	// ApprovedFor has the machines whose updates a patch set approves; nil if unknown. It decides which scopes see the
	// set, and restricts no install.
	ApprovedFor *Selector `json:"approved_for,omitempty"`
	// Compact is the same patch in the compact format, if the target is a delta; nil if there is none.
	Compact *CompactDelta `json:"compact,omitempty"`
}

// TargetFor is the operator's signed restriction of the machines that may install a
// target. A machine must meet every field that is set, whatever a command says.
type TargetFor struct {
	OS       []string `json:"os,omitempty"`       // GOOS values: linux, windows, darwin
	Arch     []string `json:"arch,omitempty"`     // GOARCH values: amd64, arm64, …
	Hardware []string `json:"hardware,omitempty"` // values of the agent's label "hardware"
	// MinInstalled is the oldest version that may be updated. A machine that does
	// not have the artifact may always install it.
	MinInstalled string            `json:"min_installed,omitempty"`
	Labels       map[string]string `json:"labels,omitempty"`
}

// PublishRequest turns an uploaded payload into an artifact. Targets is the signed
// targets metadata that lists it; the node adds snapshot and timestamp.
type PublishRequest struct {
	Name    string `json:"name"`
	Version string `json:"version"`
	Targets []byte `json:"targets"` // the signed TUF metadata that lists the payload
	// Role is the delegated role whose metadata Targets is; empty for the top-level
	// targets role.
	Role string `json:"role,omitempty"`
}

// Upload describes a payload that a node has received.
type Upload struct {
	Length      int64  `json:"length"`
	SHA256      string `json:"sha256"`
	InfoHash    string `json:"info_hash"`
	PieceLength int64  `json:"piece_length"`
}
