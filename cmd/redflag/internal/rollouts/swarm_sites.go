package rollouts

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// maxSites is the maximum number of sites to list; --json lists all.
const maxSites = 20

// printSites lists the sites with several machines, starting with those whose links carried the most copies
// of the payload, and then the warnings. A single machine has no neighbour to share its link with.
func printSites(out io.Writer, all []api.SwarmSite) error {
	shared := slices.DeleteFunc(slices.Clone(all), func(s api.SwarmSite) bool { return s.Agents < 2 })
	if len(shared) == 0 {
		return nil
	}
	slices.SortStableFunc(shared, func(a, b api.SwarmSite) int { return cmp.Compare(b.DownCopies, a.DownCopies) })
	rows := make([][]string, 0, maxSites)
	for _, s := range shared[:min(len(shared), maxSites)] {
		rows = append(rows, []string{
			s.Site, s.Region, fmt.Sprintf("%d of %d", s.Complete, s.Agents), copies(s.DownCopies), api.Bytes(s.Down).String(), copies(s.UpCopies), api.Bytes(s.Up).String(),
		})
	}
	fmt.Fprintln(out)
	if err := cli.PrintTable(out, "", []string{"SITE", "IN REGION", "HAVE IT", "COPIES DOWN", "DOWN", "COPIES UP", "UP"}, rows); err != nil {
		return err
	}
	if more := len(shared) - len(rows); more > 0 {
		fmt.Fprintf(out, "the table has the sites that downloaded the file most often, and leaves out %d more; --json lists all\n", more)
	}
	for _, s := range shared {
		if s.Warning != "" {
			fmt.Fprintf(out, "warning: %s\n", s.Warning)
		}
	}
	return nil
}

func copies(n float64) string { return fmt.Sprintf("%.2f", n) }
