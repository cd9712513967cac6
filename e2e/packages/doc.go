// Package packages tests apt and dnf fetching their packages through the mesh.
package packages
