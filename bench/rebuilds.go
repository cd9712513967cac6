package main

import "slices"

var rebuildsGrid = grid{
	columns: []string{
		"time to apply, 1.1.0", "time to apply", "time against 1.1.0", "memory of all compressors, 1.1.0", "memory of all compressors",
		"delta against 1.1.0",
	},
	lines: []string{"a server's packages", "chromium"},
}

var rebuilds = suite{
	id: "rebuilds", title: "Rebuilds on a weak machine",
	about: `What a machine spends to rebuild [real updates](#deltas-of-real-updates) from compact deltas, beside release 1.1.0 in the same run.
The machine can spare 128 MiB for its compressors, and 128 MiB for the agent. Release 1.1.0 would refuse to begin there, so it has no limit.`,
	method: `Times are processor time, with that of the compressors. The weak machine is a mount namespace with a /proc/meminfo of its own.
Memory is the peak of the resident memory of all compressors together, read 20 times a second. Each result is checked by its SHA-256.

The rebuild of Debian 12's kernel has all cores, and gets kill -9 when it has written about nine tenths of the package. The time of a whole
rebuild is computed from the time and the share until then. The package with level 9 is Debian's, packed again with dpkg-deb -Zxz -z9.
A node offers a delta of up to 0.7 of its package.`,
	command: "make bench-rebuilds",
	needs:   []string{"time"},
	grid:    rebuildsGrid,
	rows: slices.Concat(rebuildsGrid.rows(), []string{
		"kernel: share written at kill -9", "kernel: time until then", "kernel: time to finish", "kernel: time to finish / whole rebuild",
		"level 9: package", "level 9: delta / package", "level 9: time to apply", "level 9: memory of all compressors",
	}),
}
