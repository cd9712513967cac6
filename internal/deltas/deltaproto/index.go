package deltaproto

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"redflag/api"
)

// MaxList is the size in bytes up to which an unpacked list of packages gets deltas. Debian's largest has 60 MB.
const MaxList = 256 << 20

// PathIndex is the route to which an agent posts an IndexRequest.
const PathIndex = Path + "/index"

// IndexRequest asks for the signed index of a package source. Nothing names its SHA-256, so the agent describes it by
// its last bytes, which it has from the origin.
type IndexRequest struct {
	URL  string `json:"url"`
	Size int64  `json:"size"`
	// TailSize is the number of these bytes, and Tail their SumOf.
	TailSize int64  `json:"tail_size"`
	Tail     string `json:"tail"`
	// Base is the SHA-256 of the index that the machine has.
	Base string `json:"base"`
}

// Content returns the index, with the SHA-256 of its tail in place of its own.
func (r *IndexRequest) Content() api.Content {
	return api.Content{SHA256: r.Tail, Size: r.Size, Origins: []string{r.URL}}
}

// Validate returns a CodeInvalid error if r does not describe an index.
func (r *IndexRequest) Validate() error {
	if r.TailSize <= 0 || r.TailSize > r.Size || r.Size > api.SmallContent || !api.ValidSHA256(r.Base) {
		return api.Errorf(api.CodeInvalid, "the request does not describe an index of at most %s", api.Bytes(api.SmallContent))
	}
	c := r.Content()
	if c.Restricted() || !strings.HasSuffix(r.URL, "/InRelease") || strings.ContainsAny(r.URL, "?#") { // or an agent could read any file of an origin
		return api.Errorf(api.CodeInvalid, "%.200q is not the address of an index", r.URL)
	}
	return c.Validate()
}

// IndexAnswer has a patch of payload/delta that gives all of the index before its tail.
type IndexAnswer struct {
	Patch []byte `json:"patch"`
	// NoBase says that the patch begins with an empty file, because the node lacks the base.
	NoBase bool `json:"no_base,omitempty"`
}

// SumOf returns the SHA-256 of b in hex.
func SumOf(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}
