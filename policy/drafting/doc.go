// Package drafting drafts a patch set from the scans of machines, checks it against the signed indexes of their
// repositories, tries it in a dry run, and signs it. A policy and an approval by hand both use it.
//
// It runs on the operator's machine. It must never trust a node's word for what it signs, send a private key
// anywhere, print anything, or ask a question itself.
package drafting
