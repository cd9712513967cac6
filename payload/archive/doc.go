// Package archive measures and unpacks tar, tar.gz, tar.zst and zip files that
// nobody has to trust, and checks later whether what it unpacked is unchanged.
//
// It owns the rules of what an archive may do to a directory: only plain files,
// directories and links that stay inside, and never more bytes or entries than
// were declared. It must never write outside the directory that it is given, never
// make a device, and never let others than its owner write to a file. Owners,
// set-id bits and extended attributes are kept only where the caller asks for them.
package archive
