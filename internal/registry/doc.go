// Package registry reads container images from their registries: as everybody may, or with what an
// administrator has named.
//
// It must never look for credentials by itself, and never decide which registry may be used.
package registry
