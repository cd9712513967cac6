package ceremony

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/textfile"
	"redflag/trust/signing"
)

// maxRecovery is the maximum size of a request file, in bytes.
const maxRecovery = 64 << 10

// SignRecovery adds the signatures of this machine's root keys to the request in a file, and sends
// it to the cluster.
func SignRecovery(ctx context.Context, client *api.Client, repo *signing.Repository, file string) (api.Operator, error) {
	b, err := textfile.Read(file, maxRecovery)
	if err != nil {
		return api.Operator{}, api.Errorf(api.CodeInvalid, "cannot read the request: %v", err)
	}
	var req api.RecoverOperatorRequest
	if err := json.Unmarshal(b, &req); err != nil {
		return api.Operator{}, api.Errorf(api.CodeInvalid, "%s is not a request created by redflag operator recover", file)
	}
	if err := repo.SignRecovery(&req); err != nil {
		return api.Operator{}, err
	}
	return SendRecovery(ctx, client, file, req)
}

// SendRecovery asks the cluster to create an admin, with a request signed by root keys. If the cluster
// refuses, for example because more keys must sign, SendRecovery keeps the request in the file for the next
// signer.
func SendRecovery(ctx context.Context, client *api.Client, file string, req api.RecoverOperatorRequest) (api.Operator, error) {
	var op api.Operator
	err := client.Do(api.WithCorrelation(ctx, ""), http.MethodPost, "/v1/operators/recover", req, &op)
	if err == nil {
		_ = os.Remove(file) // it has no further use, and may not exist
		return op, nil
	}
	b, encodeErr := json.Marshal(req)
	if encodeErr != nil {
		return op, encodeErr
	}
	if writeErr := durable.WriteFile(file, b, 0o644); writeErr != nil {
		return op, writeErr
	}
	return op, fmt.Errorf("the request is in %s, but was not accepted yet: %w", file, err)
}
