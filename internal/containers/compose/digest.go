package compose

import (
	"context"
	"net/http"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"

	"redflag/api"
	"redflag/internal/containers/registry"
)

// Digest resolves an image to its full name and digest. It looks up a tag with the credentials of
// docker login and podman login, and with the certificates of this machine's engines.
func Digest(ctx context.Context, image string) (string, error) {
	ref, err := name.ParseReference(image)
	if err != nil {
		return "", api.Errorf(api.CodeInvalid, "%.200q is not an image: %v", image, err)
	}
	full := api.Registry(ref.Context().RegistryStr()) + "/" + ref.Context().RepositoryStr()
	if _, pinned := ref.(name.Digest); pinned {
		return full + "@" + ref.Identifier(), nil
	}
	manifest, err := api.ImageManifest(full, ref.Identifier())
	if err != nil {
		return "", err
	}
	login, err := loginFor(ctx, ref.Context())
	if err != nil {
		return "", api.Errorf(api.CodeInvalid, "the credentials for %s cannot be read: %v", image, err).WithHint("run docker login on this machine")
	}
	base := &http.Transport{Proxy: http.ProxyFromEnvironment}
	defer base.CloseIdleConnections()
	client := registry.New(registry.WithCertsOf("/", base), registry.PlainOn("/"))
	client.Credentials = func(string, string) registry.Login { return *login }
	d, err := client.Head(ctx, manifest)
	if err != nil {
		return "", api.Errorf(api.CodeUnavailable, "the registry did not return the digest of %s: %v", image, err).
			WithHint("is the image pushed? for a private one, run docker login on this machine; a registry without TLS must be in insecure-registries of /etc/docker/daemon.json")
	}
	return full + "@sha256:" + d.SHA256, nil
}

func loginFor(ctx context.Context, repository name.Repository) (*registry.Login, error) {
	auth, err := authn.Resolve(ctx, authn.DefaultKeychain, repository)
	if err != nil {
		return nil, err
	}
	return authn.Authorization(ctx, auth)
}
