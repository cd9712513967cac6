// Package missing gets files back that no node has: payloads, the files of patch sets and the parts of images. A node
// never connects to a machine, so it asks in the answers to their polls. Package bringproto has the steps.
//
// It must never ask for a file that no signed version names, or keep one that does not have its SHA-256.
package missing
