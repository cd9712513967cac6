package command

import "github.com/spf13/cobra"

// helpTopics returns the pages of the help that belong to no single command.
func helpTopics() []*cobra.Command {
	return []*cobra.Command{
		{Use: "values", Short: "How to write rates, sizes, times, windows and selectors", Long: valuesHelp},
		{Use: "ids", Short: "How to shorten IDs, and let the shell complete them", Long: idsHelp},
		{Use: "environment", Short: "How to set flags in the environment or in a file", Long: environmentHelp},
		{Use: "exit-codes", Short: "What each exit code means", Long: exitCodesHelp},
	}
}

const valuesHelp = `Flags and settings take the same forms everywhere.

  rate      8mbit, 8Mbps, "1 MB/s", 512KiB/s, unlimited
  size      512MiB, 2GiB (powers of 1024), 2GB or 1,5GB (powers of 1000);
            a monthly data cap can also be unlimited
  duration  90s, 1h30m, 1d, 2w, "3 days", "6 months" (of 30 days), 1y (365 days)
  time      2026-03-01, "2026-03-01 12:00", 2026-03-01T12:00:00+01:00,
            1.3.2026, "1 March 2026", today, 08:00, "yesterday 22:00", "in 3 days",
            or a duration before now: 3d, "2h ago"
  window    22:00-06:00 (daily), "saturday 02:00-05:00", "weekends 00:00-24:00",
            "mon-fri 22:00-04:00 Europe/Berlin"
  selector  all, region:eu-west, agent:kiosk-17, label:site=berlin or site=berlin;
            site=berlin,paris is either site, and site=berlin,role=till needs both labels
  switch    true, yes, on, enabled; false, no, off, disabled
  percent   95, 95%
  name      a to z, A to Z, digits and . _ + -, also in labels: site=Main-Street-12

--to selects the machines on which a command acts, and --select those that it lists.
A time, window, freeze or schedule without a zone is in this computer's time zone, or in that
of the variable TZ, and is stored with it. In a window or freeze, local is each machine's own zone.
Listings print UTC or name their zone.
A rate or a monthly data cap of 0 is refused: write unlimited for no limit.
An ambiguous value, such as 8M or 1,500MB, is refused, and the error names both meanings.
A point is a decimal point: 1.500MB is 1.5MB, and gets a warning.`

const idsHelp = `An ID can be shortened to a prefix that no other ID has:

  redflag rollout show r-01K9

Commands that change an agent, a node or an operator need its whole name.

The shell completes IDs, names and selectors: see redflag completion --help.`

const environmentHelp = `Every flag can also be set in the environment, or in the YAML file that --config
names:

  flag                 environment                file
  --data-dir /srv/rf   REDFLAG_DATA_DIR=/srv/rf   data-dir: /srv/rf
  --debug              REDFLAG_DEBUG=true         debug: true

A flag takes precedence over the environment, and the environment over the file.`

const exitCodesHelp = `A command ends with one of these exit codes:

  0  success
  1  failure
  2  wrong usage
  3  not found
  4  not allowed
  5  no node answered, or the outcome is unknown
  6  exists already, or cannot be changed now

The checks redflag health and redflag node validate end with 0 if all is well,
1 for a warning, and 2 if something is critical.`
