// Package gziptokens converts a gzip or zip file to its token form, and back.
//
// A small change to the content of a gzip file changes all bytes after it, because Huffman codes are not
// aligned to bytes. The token form has the same blocks, literals and matches without these codes, so two
// versions of it differ about where their contents differ. Unlike the content, it converts back byte for
// byte without the program that has compressed it.
//
// # Format
//
// Stored deltas depend on this format, so it must not change. It is that of gzip (RFC 1952) and deflate
// (RFC 1951), with three differences:
//
//   - The bits that pad to a whole byte, after the header of a stored block and after the last block, are a
//     byte of their own, also if there are none.
//   - The header of a block, with its table of codes, is padded with zeros to a whole byte.
//   - The symbols of a compressed block are tokens.
//
// Bytes after the last member stay as they are. In a zip file, all bytes do except the deflate data that follows the
// header of an entry. A token is one of these:
//
//	0x00 to 0x7F   1 to 128 literals follow
//	0x80 to 0xFD   a match of 3 to 128 bytes; its distance less 1 follows in two bytes, the high one first
//	0xFE           a match whose length less 3 follows in one byte, and then its distance
//	0xFF           the end of the block
package gziptokens
