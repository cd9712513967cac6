// Package images tests container images and Compose projects, with a real registry and real
// engines.
package images
