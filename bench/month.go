package main

import (
	"slices"
)

var monthGrid = grid{
	columns: []string{"RedFlag", "RedFlag, metered", "caches in the shop", "each machine for itself", "RedFlag, one machine"},
	lines:   []string{"idle, 30 days", "lists and scans", "a patch set with a kernel", "an image update", "an own payload", "the month"},
}

var month = suite{
	id: "month", title: "A month of a shop",
	about: `Four Debian 12 servers share one link. The figures are the IP bytes of both directions at the shop's router, with real
programs in network namespaces. Idle traffic and the sums are computed; all else is measured.`,
	method: `- **RedFlag** has a node outside, a link of 1 Mbit/s and the default settings. The servers are set up by
  [the first patch day](operations/first-patch-day.md). The metered column has the same events, and the idle traffic of
  [a metered site](operations/bandwidth.md#data-usage-of-idle-machines). The single machine has a link of its own, and a quarter of the idle traffic.
- **Lists** are Debian's, signed with two test keys. Two of the three indexes are signed again each day, and the security
  list changes on 22 of the 30 days, in 14 entries and by the real updates. A point release changes 2,023 entries. Earlier
  lists are made from the real ones. Each day has an ordered scan, which costs more than a scheduled one, and new connections.
- **The patch set** has the last updates of 21 packages of a server and of the packages that are built with them, and the
  newest kernel, over the one before it ([an older one costs more](#deltas-of-real-updates)).
  It is counted from a preview, through the approval and a canary, to the last report, without restarts.
  The preview is repeated while it says that deltas are not made yet, and its last price counts.
- **The image** is [the one below](#an-image-update). **The payload** is redflag, from release 0.3.0 to 0.4.0.
- **Without RedFlag** the machines run apt-get update each day, without translations. They get the payload as a Debian package,
  go one after the other so that the caches hit, and cost nothing while idle. The caches are apt-cacher-ng and docker-registry 2,
  which fetches a new layer twice.
- **Idle traffic** is counted for 11 minutes in five further shops, after a rollout, and scaled to 30 days.
  Four metered shops are counted for 20 minutes. If they poll less often than on average, the mean size of their polls counts
  for each poll of the month. No setting changes meanwhile: a change that concerns such a machine costs it about 9 kB.
- **The first patch day** is that of one machine, from its enrolment on, when no source has its installed versions any more.
  A machine that lacks more than a month of updates pays for those too. With an archive, the node takes these versions
  from a test server that has the layout of Debian's archive of snapshots.`,
	command: goTest("./e2e/network", "TestAMonthOfAShop"),
	needs:   []string{"apt-cacher-ng", "docker-registry", "skopeo", "mmdebstrap"},
	grid:    monthGrid,
	rows: append(monthGrid.rows(),
		"error of the bill", "error of the patch set's price",
		"the lists of a point release", "the same with caches in the shop", "the same, each machine for itself",
		"a first patch day with that set", "error of its price", "a first patch day with an archive"),
}

// patchDay is one run that fills three sections, because most of its sites only wait.
var patchDay = suite{
	id: "patch-day", title: "A patch day",
	about: `Four machines of a shop download real updates of Debian 12 with apt, at the same time and over 1 Mbit/s: those of
21 packages of a server that apt offers in two versions, and the newest kernel. They have the files of the versions
before. Traffic is given as a share of the size of the new files. The time includes the node's making of the deltas.
Node and machines share the cores only with sites that are idle or wait for their links: for whole files, further
shops have agent.deltas=never. zstd gets the package files.`,
	command: goTest("./e2e/network", "TestDeltasOnAThinLink|TestIdleBill"),
	needs:   []string{"docker-registry", "skopeo", "zstd"},
	rows:    slices.Concat(updateRows("packages"), updateRows("kernel")),
}

var imageUpdate = suite{
	id: "image-update", title: "An image update", partOf: "patch-day",
	about: `The same for skopeo and an image with two gzip layers, both changed: the required packages of
Debian 12 after their updates, and redflag after a change of three lines.`,
	rows: updateRows("layers"),
}

var idleUsage = suite{
	id: "idle-bill", title: "Traffic of idle machines and nodes in a month", partOf: "patch-day",
	about: `One cluster has three voters with --network lan, and a shop for each machine. Another has three voters with
--network wan, a node without a vote and one more shop. After 200 s without work, the IP bytes of both directions are
counted for 780 s at each shop's router or on the node's link, and scaled to 30 days. Followers are counted for 120 s,
and the one with more traffic is shown. All settings have their defaults, except that the daily scan is off: so short a
count would either miss it or multiply it. The first minutes of the count overlap with the busy setup of the patch day.
The NAT that forgets gives the next packet another port, which breaks the connection.`,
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
