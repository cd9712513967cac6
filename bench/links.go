package main

import "slices"

var linksGrid = grid{
	columns: []string{"RedFlag", "RedFlag, whole files", "apt-cacher-ng", "apt on each machine", "one copy with curl"},
	lines: []string{
		"lossy, traffic", "lossy, time", "slow, traffic", "slow, time", "flapping, traffic", "flapping, time", "satellite, traffic", "satellite, time",
	},
}

var links = suite{
	id: "links", title: "A patch set behind a bad link",
	about: `The machines of a site get real updates of Debian 12 with apt. Traffic is the IP bytes of both directions at the site's router,
as a share of the size of the new packages. Each figure is one run, and loss is random.

| link | rate | round trip | queue | trouble | machines |
|---|---:|---:|---:|---|---:|
| lossy | 512 kbit/s | 700 ms | 1 s | 1.5 % loss each way | 3 |
| slow | 96 kbit/s | 1.5 s | 3 s | 0.5 % loss each way | 3 |
| flapping | 512 kbit/s | 50 ms | 1 s | up for 60 s, down for 120 s, back with another address | 3 |
| satellite | 6 Mbit/s | 700 ms | 1 s | | 1 |`,
	method: `- **Each column** has links of its own, and they run side by side. Senders use reno, which slows down after a loss as cubic does.
- **RedFlag** installs a patch set with the default settings, so with deltas; whole files are agent.deltas=never. No command may fail.
  Machines poll every 5 s until the rollout, so that they begin together. The time runs from the first machine's receipt of its command
  until one machine has all files. Traffic is counted until all have installed them and reported.
  The error of the bill is the larger one of both columns. The satellite is not metered, so its machine takes
  [some packages whole](operations/deltas.md#when-a-machine-uses-them), which is quicker there.
- **The others** only download, and are started again until they succeed. Their time runs until every machine has all files.
  curl fetches the packages as one file, and continues it. A download is stopped after 540 s: **a longer time, and its traffic, are
  computed** from the part that had arrived.
- **The 50 MB** are a payload of random bytes. The cap is site.download_limit=5500kbit, and the rate leaves out the first fifth.`,
	command: goTest("./e2e/network", "TestBadLinks"),
	needs:   []string{"apt-cacher-ng", "curl"},
	grid:    linksGrid,
	rows: slices.Concat(
		linksGrid.rows(),
		grid{
			columns: []string{"lossy", "slow", "flapping", "satellite"},
			lines:   []string{"size of the patch set", "time with whole files against curl", "error of the bill"},
		}.rows(),
		[]string{"satellite: time with deltas against whole files"},
		grid{columns: []string{"satellite, 50 MB without a cap", "satellite, 50 MB with a cap"}, lines: []string{"traffic", "rate once under way"}}.rows(),
	),
}
