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

	"redflag/agent/host/system"
	"redflag/agent/host/workloads"
	"redflag/api"
	"redflag/internal/base/secreturl"
)

// timeout limits one check.
const timeout = 10 * time.Second

// Run runs each health check once, and returns the errors of those that fail. out receives the output of programs,
// and the last log lines of a service that is not running.
func Run(ctx context.Context, all []api.HealthCheck, out io.Writer) error {
	var errs []error
	for i, c := range all {
		if err := runOne(ctx, c, out); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", nameOf(c, i+1), secreturl.Error(err)))
		}
	}
	return errors.Join(errs...)
}

// program matches the first word of a command line if that is a program's name, and not an assignment such as
// PASSWORD=….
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

func runOne(ctx context.Context, c api.HealthCheck, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch c.Kind {
	case api.CheckCommand:
		return runLine(ctx, c.Target, out)
	case api.CheckUnit:
		err := checkService(ctx, c.Target, out)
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
		return checkURL(ctx, c.Target)
	default:
		return fmt.Errorf("this agent does not know the check %q", c.Kind)
	}
}

// client is the HTTP client for health checks. It follows no redirects and uses no proxy, because a check must reach
// the service on this machine.
var client = &http.Client{
	Transport:     &http.Transport{DisableKeepAlives: true, Proxy: nil},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

func checkURL(ctx context.Context, url string) error {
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
