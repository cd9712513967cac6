// Command provider is an OpenID Connect provider for tests, on loopback. It prints its issuer.
//
// Everybody can sign in as NAME@GROUP, with the password "secret". POST /rotate replaces its key, and
// GET /job answers like the runner of GitHub Actions, for the main branch of the repository 1234.
// It has a module of its own, so that the product does not depend on what it needs.
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/zitadel/oidc/v3/example/server/exampleop"
	"github.com/zitadel/oidc/v3/example/server/storage"
	"github.com/zitadel/oidc/v3/pkg/crypto"
	"github.com/zitadel/oidc/v3/pkg/oidc"
	"github.com/zitadel/oidc/v3/pkg/op"
)

// everybody is a directory that has every name.
type everybody struct{}

func (everybody) ExampleClientID() string { return "unused" }
func (e everybody) GetUserByID(id string) *storage.User {
	return e.GetUserByUsername(strings.TrimPrefix(id, "id-"))
}

func (everybody) GetUserByUsername(name string) *storage.User {
	return &storage.User{ID: "id-" + name, Username: name, Password: "secret"}
}

// company adds groups and new keys to the library's example.
type company struct {
	*storage.Storage
	keys atomic.Pointer[storage.Storage]
}

func (c *company) rotate() { c.keys.Store(storage.NewStorage(everybody{})) }

func (c *company) SigningKey(ctx context.Context) (op.SigningKey, error) {
	return c.keys.Load().SigningKey(ctx)
}
func (c *company) KeySet(ctx context.Context) ([]op.Key, error) { return c.keys.Load().KeySet(ctx) }

func (c *company) SetUserinfoFromRequest(_ context.Context, info *oidc.UserInfo, token op.IDTokenRequest, _ []string) error {
	name, group, _ := strings.Cut(strings.TrimPrefix(token.GetSubject(), "id-"), "@")
	info.Subject, info.PreferredUsername = token.GetSubject(), name
	info.AppendClaims("groups", []string{"staff", group})
	return nil
}

func (c *company) jobToken(w http.ResponseWriter, r *http.Request) {
	key, _ := c.SigningKey(r.Context()) // it cannot fail
	signer, err := op.SignerFromKey(key)
	var token string
	if err == nil {
		token, err = crypto.Sign(map[string]any{
			"iss": "http://" + r.Host, "aud": r.FormValue("audience"), "iat": time.Now().Unix(), "exp": time.Now().Add(5 * time.Minute).Unix(), "jti": rand.Text(),
			"sub": "repo:example/shop:ref:refs/heads/main", "repository_id": "1234", "ref": "refs/heads/main", "project_id": "1234", "ref_path": "refs/heads/main",
			"event_name": "push",
		}, signer)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	_ = json.NewEncoder(w).Encode(map[string]string{"value": token})
}

func main() {
	listen := flag.String("listen", "127.0.0.1:0", "address")
	page := flag.String("page", "", "address of a node's page, for the client redflag-viewer")
	flag.Parse()
	l, err := (&net.ListenConfig{}).Listen(context.Background(), "tcp", *listen)
	if err != nil {
		log.Fatal(err)
	}
	storage.RegisterClients(storage.NativeClient("redflag", "http://localhost:7423/signed-in"), storage.WebClient("redflag-viewer", "unused", *page))
	c := &company{Storage: storage.NewStorage(everybody{})}
	c.rotate()
	issuer := "http://" + l.Addr().String()
	mux := http.NewServeMux()
	mux.Handle("/", exampleop.SetupServer(issuer, c, slog.Default(), false))
	mux.HandleFunc("POST /rotate", func(http.ResponseWriter, *http.Request) { c.rotate() })
	mux.HandleFunc("GET /job", c.jobToken)
	mux.HandleFunc("/favicon.ico", func(http.ResponseWriter, *http.Request) {})
	fmt.Println(issuer)
	log.Fatal((&http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}).Serve(l))
}
