// Package images serves container images to the engines of this machine, as a read-only
// registry on loopback: Docker, Podman, containerd. It gets their parts through the mesh.
//
// It must never serve an object that this machine is not allowed to pull under the requested name.
// When a request is refused, the engine asks the registry with its own credentials.
package images
