// Package images serves container images to the engines of this machine, as a read-only
// registry on loopback: Docker, Podman, containerd. It gets their parts through the mesh.
//
// It must never serve an object that this machine may not have under the name that the engine
// has requested: the engine then asks the registry with its own credentials.
package images
