package local

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"redflag/api"
)

const (
	// PathRepository is the local route that answers a RepositoryFile with the bytes of the file.
	PathRepository = "/v1/repository"
	// TrailerError is the trailer of that answer which says why the file is incomplete.
	TrailerError = "Redflag-Error"
	// TrailerCode has the RefusalCode of that error.
	TrailerCode = "Redflag-Error-Code"
)

// RepositoryFile is a file that the mesh cannot have, so that the machine's own repository has to provide it.
type RepositoryFile struct {
	// BaseURL is that of the repository, with its secrets. It must not leave the machine, except for that server.
	BaseURL string `json:"baseurl"`
	// URL is that of the file, without secrets.
	URL  string `json:"url"`
	Size int64  `json:"size"`
}

// GetFromRepository makes the agent download a file within the caps and the allowance, and copies it to path. The
// caller must verify it. The agent ends a download that makes no progress.
func (a *Agent) GetFromRepository(ctx context.Context, f RepositoryFile, path string) error {
	body, err := json.Marshal(f)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, a.client.Servers[0]+PathRepository, bytes.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := a.client.HTTP.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		var refusal api.Error
		_ = json.NewDecoder(resp.Body).Decode(&refusal) // the status is enough
		return fmt.Errorf("the agent answers: %s", cmp.Or(refusal.Message, resp.Status))
	}
	err = save(path, resp.Body, f.Size, func(int64) {})
	_, _ = io.Copy(io.Discard, resp.Body) // the agent has counted the file when its answer ends
	if why := resp.Trailer.Get(TrailerError); err != nil && why != "" {
		return &api.Error{Code: cmp.Or(api.Code(resp.Trailer.Get(TrailerCode)), api.CodeUnavailable), Message: why}
	}
	return err
}
