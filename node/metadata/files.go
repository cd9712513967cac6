package metadata

import (
	"net/http"

	"redflag/api"
	"redflag/internal/deltas/chunkdiff"
	"redflag/node/web"
)

// leastForDelta is the size in bytes from which a file is worth a delta.
const leastForDelta = 1 << 10

// File returns a metadata file by its name, such as 1.root.json. An agent that describes its earlier version
// gets a delta, if that is smaller. All other clients get the file itself.
func (md *Metadata) File(r *http.Request) (any, error) {
	file, ok := md.replica.State().TrustFile(r.PathValue("file"))
	if !ok {
		return nil, api.Errorf(api.CodeNotFound, "there is no metadata file %q", r.PathValue("file"))
	}
	if summary := r.URL.Query().Get(chunkdiff.Param); summary != "" && len(file) >= leastForDelta {
		delta, err := chunkdiff.Make(summary, file) // a later agent may send a summary that this node cannot read
		if err == nil && len(delta) < len(file) {
			return web.Raw{ContentType: "application/octet-stream", Body: delta}, nil
		}
	}
	return web.Raw{ContentType: "application/json", Body: file}, nil
}
