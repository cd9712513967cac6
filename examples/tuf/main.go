// Command tuf downloads a published payload with go-tuf, a TUF client that knows nothing of
// RedFlag, and prints the path of the file. docs/operations/standard-clients.md explains the addresses.
//
//	export TOKEN=$(redflag operator create tuf --role operator)
//	go run ./examples/tuf --node http://127.0.0.1:7421 --root root.json app/1.4.0
package main

import (
	"flag"
	"fmt"
	"net/http"
	"os"

	"github.com/theupdateframework/go-tuf/v2/metadata/config"
	"github.com/theupdateframework/go-tuf/v2/metadata/updater"
)

func main() {
	node := flag.String("node", "http://127.0.0.1:7421", "URL of a node's API")
	root := flag.String("root", "root.json", "file with the trusted root metadata")
	dir := flag.String("dir", ".", "folder for the metadata and the payload")
	flag.Parse()
	path, err := download(*node, *root, *dir, flag.Arg(0))
	if err != nil {
		fmt.Fprintln(os.Stderr, "tuf:", err)
		os.Exit(1)
	}
	fmt.Println(path)
}

func download(node, root, dir, target string) (string, error) {
	trusted, err := os.ReadFile(root)
	if err != nil {
		return "", err
	}
	cfg, err := config.New(node+"/v1/tuf", trusted)
	if err != nil {
		return "", err
	}
	cfg.RemoteTargetsURL = node + "/v1/targets"
	cfg.LocalMetadataDir, cfg.LocalTargetsDir = dir, dir
	if err := cfg.SetDefaultFetcherHTTPClient(&http.Client{Transport: bearer(os.Getenv("TOKEN"))}); err != nil {
		return "", err
	}
	client, err := updater.New(cfg)
	if err != nil {
		return "", err
	}
	info, err := client.GetTargetInfo(target) // refreshes and verifies the metadata first
	if err != nil {
		return "", err
	}
	path, _, err := client.DownloadTarget(info, "", "")
	return path, err
}

// bearer is an API token that is sent with each request.
type bearer string

func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+string(b))
	return http.DefaultTransport.RoundTrip(r)
}
