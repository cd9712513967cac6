// Package checks runs health checks on this machine: programs, services, ports and URLs.
//
// It must never change the machine, nor decide what a failed check means.
package checks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"time"

	"redflag/agent/system"
	"redflag/agent/workloads"
	"redflag/api"
	"redflag/internal/secreturl"
)

// timeout limits one check.
const timeout = 10 * time.Second

// Run runs all checks once, and returns the errors of those that do not pass. out gets what
// programs print, and the last lines of a service that does not run.
func Run(ctx context.Context, all []api.HealthCheck, out io.Writer) error {
	var errs []error
	for i, c := range all {
		if err := once(ctx, c, out); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", nameOf(c, i+1), secreturl.Error(err)))
		}
	}
	return errors.Join(errs...)
}

// program matches the start of a command line if that is a plain program, and not PASSWORD=… for example.
var program = regexp.MustCompile(`^[\w./\\:-]+( |$)`)

// nameOf describes a check for logs and listings. It leaves out the arguments of a command, which may
// have a password in any form, and gives the number of the check instead.
func nameOf(c api.HealthCheck, number int) string {
	if start := program.FindString(c.Target); c.Kind == api.CheckCommand && start != c.Target {
		return fmt.Sprintf("command:%s… (check %d)", start, number)
	}
	if u, err := secreturl.Parse(c.Target); err == nil {
		c.Target = u.String()
	}
	return c.String()
}

func once(ctx context.Context, c api.HealthCheck, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch c.Kind {
	case api.CheckCommand:
		return runLine(ctx, c.Target, out)
	case api.CheckUnit:
		err := serviceRuns(ctx, c.Target, out)
		if err != nil && out != io.Discard {
			_, _ = io.WriteString(out, workloads.LastLines(ctx, &system.System{}, c.Target))
		}
		return err
	case api.CheckTCP:
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", c.Target)
		if err != nil {
			return err
		}
		return conn.Close()
	case api.CheckHTTP:
		return get(ctx, c.Target)
	default:
		return fmt.Errorf("this agent does not know the check %q", c.Kind)
	}
}

// client follows no redirect to another place and uses no proxy: the check
// asks this machine's service.
var client = &http.Client{
	Transport:     &http.Transport{DisableKeepAlives: true, Proxy: nil},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

func get(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, _ = io.CopyN(io.Discard, resp.Body, 64<<10)
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("it answers %s", resp.Status)
	}
	return nil
}
