// Package compact codes the body of a patch in the second format of package delta.
// It must never use floating point, or depend on the size of int: every architecture
// has to compute the same predictions.
//
// Between two builds of a program, most differences are addresses whose targets have
// moved. The steps of a patch already say what has moved where, so the package
// predicts these differences, and an arithmetic coder spends bits only where the
// prediction is unsure. Decoding takes about 48 MiB at most, whatever the sizes.
//
// # Format
//
// The body is cut into frames, so that damage is found before it is decoded:
//
//	uint16  length of the content, from 1 to 32 KiB (little-endian)
//	uint32  CRC-32 of the content of all frames so far
//	content
//
// The content is the output of a binary range coder (rangecoder.go), which gets its
// probabilities from mixers (mixer.go). It holds
//
//	the programs in the old and in the new version          programs.go
//	sections, until the new version is complete:
//	    the number of steps: 2^19, or fewer in the last section
//	    steps: old position, bytes to take, bytes to insert  steps.go
//	    for each step, in pieces of at most 256 KiB:
//	        the changes to the taken bytes                   changes.go, quiet.go
//	        the inserted bytes                               literals.go, bulk.go
//
// A change names the guess that is right for a 32-bit word (predict.go, moves.go,
// references.go), or else adds a difference to one byte. For random or very long
// inserts the range coder pauses, and blocks of a zstd stream follow.
//
// Every context, hash and table size is part of the format, and the patches in
// payload/delta/testdata pin them. Only the encoder's own decisions may change:
// the matches, the programs, where a change starts, and which inserts are bulk.
//
// # Reading the code
//
// Encoder and decoder run the same functions. A function that codes a value takes
// it and returns it: the encoder writes the argument, while the decoder ignores the
// argument and returns what it has read.
package compact
