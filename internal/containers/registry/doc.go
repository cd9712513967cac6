// Package registry reads container images from their registries, either anonymously or with credentials that an
// administrator has specified.
//
// It must never look for credentials by itself, and never decide which registry may be used.
package registry
