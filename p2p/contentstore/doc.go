// Package contentstore keeps content that others have signed, by its SHA-256: packages of an
// operating system, for example. Nodes and agents use it alike. Small content is a file in
// the store's directory. Large content is a payload of the swarm, for which the store keeps a
// record.
//
// A member requests content from another one in two steps, which Await and Store.Pull
// implement: it repeats the request until the content is ready, and then downloads it or
// joins its swarm.
//
// The package must never know a package manager or a registry, and never decide whether a
// machine may install something.
package contentstore
