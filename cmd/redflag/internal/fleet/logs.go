package fleet

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

const (
	followRound = time.Second
	// followBack is how far before the newest line --follow searches again: lines of
	// other machines arrive later.
	followBack = 2 * time.Minute
)

func newLogsCommand() *cobra.Command {
	var correlation, agent, node, since, until, grep, level string
	var follow bool
	var limit int
	cmd := &cobra.Command{
		Use:   "logs",
		Short: "Search the logs of all nodes and agents",
		Long: `Search the logs of all nodes and agents, in chronological order.

Agents send their lines when they poll, so the newest can be missing for up to one
poll interval. Every rollout prints a correlation id: all of its lines have it.`,
		Example: `  redflag logs --correlation 4bf92f3577b34da6a3ce929d0e0e4736
  redflag logs --agent kiosk-17 --since 1h --grep "health gate" --follow`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			since, errSince := cli.ParseMoment(since)
			until, errUntil := cli.ParseMoment(until)
			if err := cmp.Or(errSince, errUntil); err != nil {
				return err
			}
			q := url.Values{"limit": {"1000"}}
			for name, v := range map[string]string{
				"correlation": correlation, "agent": agent, "node": node, "since": since, "until": until, "grep": grep, "level": level,
			} {
				if v != "" {
					q.Set(name, v)
				}
			}
			client, err := cli.Connect(cmd)
			if err != nil {
				return err
			}
			return (&logPrinter{cmd: cmd, client: client, seen: map[string]time.Time{}}).run(q, limit, follow)
		},
	}
	cli.AddClientFlags(cmd)
	cli.AddJSONFlag(cmd)
	f := cmd.Flags()
	f.StringVar(&correlation, "correlation", "", "only lines of one request, on all machines, by its correlation id")
	f.StringVar(&agent, "agent", "", "only lines of this agent")
	f.StringVar(&node, "node", "", "only lines of this node")
	f.StringVar(&since, "since", "", "only lines since this time: 2026-01-31T08:00:00Z, or 1h for an hour ago")
	f.StringVar(&until, "until", "", "only lines before this time, in the same format")
	f.StringVar(&grep, "grep", "", "only lines with this phrase")
	f.StringVar(&level, "level", "", "lowest level to show: debug, info, warn or error")
	f.IntVar(&limit, "limit", 0, "show only this many of the newest existing lines (up to 2000); 0 for all")
	f.BoolVar(&follow, "follow", false, "keep running and print new lines")
	return cmd
}

// logPrinter prints each line once.
type logPrinter struct {
	cmd    *cobra.Command
	client *api.Client
	seen   map[string]time.Time
	newest time.Time
	oldest time.Time // lines before it are not wanted
	warned bool
}

// run prints the newest lines up to a limit, or all lines if limit is 0, and then follows.
func (p *logPrinter) run(q url.Values, limit int, follow bool) error {
	if limit > 0 {
		newest := maps.Clone(q)
		newest.Set("order", "newest")
		newest.Set("limit", strconv.Itoa(limit))
		page, err := p.page(newest)
		if err != nil {
			return err
		}
		slices.Reverse(page.Items)
		if len(page.Items) > 0 {
			p.oldest = page.Items[0].At
		}
		if err := p.printNew(page.Items); err != nil {
			return err
		}
	}
	for first := true; ; first = false {
		if limit == 0 || !first {
			if err := p.pages(q); err != nil {
				return err
			}
		}
		if !follow {
			if p.newest.IsZero() && !cli.WantsJSON(p.cmd) {
				fmt.Fprintln(p.cmd.ErrOrStderr(), "No lines match. Note that an agent's newest log lines arrive only when it next polls a node.")
			}
			return nil
		}
		if !p.newest.IsZero() {
			from := p.newest.Add(-followBack)
			if from.Before(p.oldest) {
				from = p.oldest
			}
			q.Set("since", from.Format(time.RFC3339Nano))
			maps.DeleteFunc(p.seen, func(_ string, at time.Time) bool { return at.Before(from) })
		}
		select {
		case <-p.cmd.Context().Done():
			return nil
		case <-time.After(followRound):
		}
	}
}

// pages prints everything that matches now.
func (p *logPrinter) pages(q url.Values) error {
	q = maps.Clone(q)
	for {
		page, err := p.page(q)
		if err != nil {
			return err
		}
		if err := p.printNew(page.Items); err != nil || page.Next == "" {
			return err
		}
		q.Set("after", page.Next)
	}
}

// page returns one page of lines. It warns once if nodes are missing in the answer.
func (p *logPrinter) page(q url.Values) (page api.LogPage, err error) {
	err = p.client.Do(p.cmd.Context(), http.MethodGet, "/v1/logs?"+q.Encode(), nil, &page)
	if len(page.Silent) > 0 && !p.warned {
		p.warned = true
		fmt.Fprintf(os.Stderr, "redflag: some lines may be missing, because these nodes did not answer: %s\n", strings.Join(page.Silent, ", "))
	}
	return page, err
}

// printNew prints the lines that were not printed before.
func (p *logPrinter) printNew(lines []api.LogLine) error {
	for _, l := range lines {
		key := fmt.Sprint(l.Source, " ", l.Spool, " ", l.Seq)
		if _, again := p.seen[key]; again {
			continue
		}
		p.seen[key] = l.At
		if l.At.After(p.newest) {
			p.newest = l.At
		}
		if err := p.print(l); err != nil {
			return err
		}
	}
	return nil
}

func (p *logPrinter) print(l api.LogLine) error {
	out := p.cmd.OutOrStdout()
	if cli.WantsJSON(p.cmd) {
		return cli.PrintJSONLine(out, l)
	}
	return printLine(out, l)
}

// printLine renders "time level source component: message key=value…".
func printLine(out io.Writer, l api.LogLine) error {
	var fields map[string]any
	decoder := json.NewDecoder(bytes.NewReader(l.Line))
	decoder.UseNumber() // otherwise a size would be printed as 1.035903e+06
	if decoder.Decode(&fields) != nil {
		fields = map[string]any{"@message": string(l.Line)}
	}
	take := func(key string) string {
		v, ok := fields[key]
		delete(fields, key)
		if !ok {
			return "-"
		}
		return fmt.Sprint(v)
	}
	level, component, message := take("@level"), take("@module"), take("@message")
	delete(fields, "@timestamp")
	var rest strings.Builder
	for _, k := range slices.Sorted(maps.Keys(fields)) {
		if k == "agent" && fields[k] == l.Source || k == "node" && fields[k] == l.Source {
			continue
		}
		fmt.Fprintf(&rest, " %s=%v", k, fields[k])
	}
	return printPlain(out, "%s %-5s %s %s: %s%s", cli.FineStamp(l.At), level, l.Source, component, message, rest.String())
}

// printPlain prints one line that contains text from machines. It cleans the finished
// line, so that no part of it can be forgotten.
func printPlain(out io.Writer, format string, args ...any) error {
	_, err := fmt.Fprintln(out, cli.Plain(fmt.Sprintf(format, args...)))
	return err
}
