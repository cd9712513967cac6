package fetch

import (
	"io"
	"net/http"
	"strconv"
	"time"

	"redflag/agent/fetch/local"
	"redflag/api"
)

// sendContent sends a cached file to a package manager or a neighbour. It verifies the file while it reads, and breaks the
// connection before the end if the file is damaged.
func (ca *cache) sendContent(w http.ResponseWriter, r *http.Request) {
	sum := r.PathValue("sha256")
	item, _ := ca.store.Get(sum)
	content, err := ca.store.Read(sum)
	if err != nil {
		writeJSON(w, nil, api.Errorf(api.CodeNotFound, "content %.64q is not here: %v", sum, err))
		return
	}
	defer content.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.FormatInt(item.Size, 10))
	if _, err := io.Copy(w, content); err != nil {
		panic(http.ErrAbortHandler)
	}
}

// storeUpload handles a package manager's upload of a file that it already has, such as its current list of packages, and adds
// the file to the cache.
func (ca *cache) storeUpload(w http.ResponseWriter, r *http.Request) {
	size, _ := strconv.ParseInt(r.URL.Query().Get(local.ParamSize), 10, 64) // Validate refuses 0
	c := api.Content{SHA256: r.PathValue("sha256"), Size: size}
	err := c.Validate()
	if err == nil && ca.has(c) {
		_, err = io.Copy(io.Discard, io.LimitReader(r.Body, size))
	} else if err == nil {
		err = ca.add(r.Context(), c, r.Body)
		if err == nil {
			modified, _ := time.Parse(time.RFC3339, r.URL.Query().Get(local.ParamModified))
			ca.store.SetModified(c.SHA256, modified)
		}
	}
	writeJSON(w, struct{}{}, err)
}
