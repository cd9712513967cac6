package snapshots

import (
	"bytes"
	"os"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
)

// removeReplacedKey deletes the credential file at path if the founder has got another key, current, since it was written.
// In doubt the file stays, because an admin may have put the only working key there.
func removeReplacedKey(path, cluster string, current []byte, since time.Time) error {
	if _, err := os.Lstat(path + ".new"); err == nil { // redflag operator renew is replacing it
		return nil
	}
	var cred struct {
		Key *api.OperatorKey `json:"key"`
	}
	info, _ := os.Lstat(path)
	_ = durable.ReadJSON(path, api.MaxBody, &cred) // a missing or damaged file has no key
	if info == nil || cred.Key == nil {
		return nil
	}
	ofFounder := cred.Key.Cluster == cluster && cred.Key.Operator == api.Founder
	// A file that is newer than the key may have a later one, which this node has not applied yet.
	replaced := !bytes.Equal(cred.Key.Public(), current) && info.ModTime().Before(since)
	if !ofFounder || !replaced {
		return nil
	}
	return os.Remove(path)
}
