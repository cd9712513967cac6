package main

import (
	"slices"
)

// earlierRelease is the version with which the month is compared.
const earlierRelease = "1fa3513"

var monthGrid = grid{
	columns: []string{"RedFlag", "RedFlag " + earlierRelease, "caches in the shop", "each machine for itself"},
	lines:   []string{"idle, 30 days", "a patch day with a kernel", "an image update", "an own payload", "the month"},
}

// month is one run that fills four sections, because most of its sites only wait.
var month = suite{
	id: "month", title: "A month of a shop",
	about: `Four machines share one link. The figures are the IP bytes of both directions at the shop's router, with real
programs in network namespaces. The caches are apt-cacher-ng and docker-registry.`,
	method: `- **The updates** are [the patch day](#a-patch-day) and [the image](#an-image-update) below. The payload is the program
  redflag, from ` + earlierRelease + ` to the measured commit. Without RedFlag it comes as a Debian package with xz, which
  apt-cacher-ng caches.
- **Left out for all** are package lists. Also left out are costs that only RedFlag has: the reports of scans, and the
  commands and logs of a patch set, because apt only downloads here.
- **RedFlag** has a node outside the shop, a link of 1 Mbit/s, and the default settings without the daily scan.
  Above 2.3 Mbit/s it uses deltas for packages only [if the link is metered, or on request](operations/deltas.md#when-a-machine-uses-them).
- **The other three** fetch the same files at any speed, and have 100 Mbit/s. Without RedFlag the machines go one after
  the other, so that the caches hit. docker-registry 2 fetches a new layer twice: for its client, and for its store.
- **Idle traffic** is counted for 420 s, after at least 340 s without work, and scaled to 30 days. For the first column,
  a second shop that has got the same updates is counted while the first one works. Without RedFlag it is taken as 0.`,
	command: goTest("./e2e/network", "TestAMonthOfAShop|TestIdleBill"),
	needs:   []string{"apt-cacher-ng", "docker-registry", "skopeo", "zstd"},
	grid:    monthGrid,
	rows: append(monthGrid.rows(),
		"RedFlag / each machine for itself", "RedFlag / caches in the shop", "one copy of all files, the least for any cache"),
}

var patchDay = suite{
	id: "patch-day", title: "A patch day", partOf: "month",
	about: `The shop's four machines download real updates of Debian 12 with apt, at the same time and over 1 Mbit/s: those of
21 packages of a server that apt offers in two versions, and the newest kernel. They have the files of the versions
before. Traffic is given as a share of the size of the new files. The time includes the node's making of the deltas.
Node and machines share the cores only with sites that are idle or wait for their links: for whole files, further
shops have agent.deltas=never. zstd gets the package files.`,
	rows: slices.Concat(updateRows("packages"), updateRows("kernel")),
}

var imageUpdate = suite{
	id: "image-update", title: "An image update", partOf: "month",
	about: `The same for skopeo and an image with two gzip layers, both changed: the required packages of
Debian 12 after their updates, and redflag after a change of three lines.`,
	rows: updateRows("layers"),
}

var idleBill = suite{
	id: "idle-bill", title: "Traffic of idle machines and nodes in a month", partOf: "month",
	about: `One cluster has three voters with --network lan, and a shop for each machine. Another has three voters with
--network wan, a node without a vote and one more shop. After 200 s without work, the IP bytes of both directions are
counted for 780 s at each shop's router or on the node's link, and scaled to 30 days. Followers are counted for 120 s,
and the one with more traffic is shown. All settings have their defaults, except that the daily scan is off: so short a
count would either miss it or multiply it. The first minutes of the count overlap with the busy setup of the month's shops.`,
	rows: []string{
		"an idle machine", "with one payload", "with five payloads", "behind a NAT that forgets after 30 s",
		"while a command waits for its window", "a node without a vote", "a follower, --network lan", "a follower, --network wan",
	},
}

// updateRows returns the rows for the deltas of one kind of files.
func updateRows(files string) []string {
	return grid{columns: []string{files}, lines: []string{
		"size", "traffic with deltas", "traffic with whole files", "time with whole files", "time with deltas / whole files", "zstd -19 --patch-from",
	}}.rows()
}
