package policy

import (
	"cmp"
	"context"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/internal/base/text"
	"redflag/internal/wire/protocol"
)

// reportEvery is the age from which a run repeats a report without news. Each report is an entry of the audit log.
const reportEvery = 23 * time.Hour

// ReportFailure tells the cluster why valid policies cannot be run.
func (r *Runner) ReportFailure(ctx context.Context, policies []*Policy, cause error) {
	for _, p := range policies {
		r.newRun(p).report(ctx, cause)
	}
}

// ReportInvalid tells the cluster why a file is no valid policy. valid has the policies of the other files.
func (r *Runner) ReportInvalid(ctx context.Context, file string, cause error, valid []*Policy) {
	known, ok := r.reported(ctx)
	if !ok {
		return
	}
	last, ok := r.lastReport(ctx, nameOfInvalid(file, known, valid))
	if !ok {
		return
	}
	report := last.PolicyReport // with the last valid text
	report.Computer = thisComputer()
	report.File = reportedPath(file)
	report.Failure = newProblem(warning(cause))
	report.Next = nil
	if isAnnouncement(&report) {
		report.Warnings = nil
	}
	r.sendReport(ctx, &last, &report)
}

var notInName = regexp.MustCompile(`[^A-Za-z0-9]+`)

// nameOfInvalid returns the name that a file's policy last had, or makes one from that of the file.
func nameOfInvalid(file string, known []api.PolicyStatus, valid []*Policy) string {
	stem := strings.TrimSuffix(filepath.Base(file), filepath.Ext(file))
	name := strings.Trim(notInName.ReplaceAllString(stem, "-"), "-")
	if !validName.MatchString(name) {
		name = "unnamed"
	}
	var newest time.Time
	for _, p := range known {
		if !validName.MatchString(p.Name) { // a node has sent it, and it would be in the path of a signed request
			continue
		}
		if p.File == reportedPath(file) && p.LastRun.After(newest) {
			name = p.Name
			newest = p.LastRun
		}
	}
	for slices.ContainsFunc(valid, func(p *Policy) bool { return p.Name == name }) {
		name += "-2"
	}
	return name
}

// report tells the cluster how the run has ended. failure is nil if it has done its work.
func (r *run) report(ctx context.Context, failure error) {
	last, ok := r.lastReport(ctx, r.Name)
	if !ok {
		return
	}
	report := api.PolicyReport{File: reportedPath(r.File), Selector: r.Approval.Machines, Date: r.due.date, LeftOut: last.LeftOut}
	for _, at := range r.out.Next {
		report.Next = append(report.Next, at.UTC())
	}
	report.Result, report.Set = r.resultOfDate(&last.PolicyReport)
	unheard := report.Set != "" && report.Set != last.Set // the run that signed it may have been killed
	if failure != nil {
		report.Failure = newProblem(warning(failure))
	} else if unheard || last.LeftOut.Message != "" {
		r.recheckSources(ctx)
	}
	if r.leftOut != nil {
		report.LeftOut = *r.leftOut
	}
	if report.LeftOut.Message == "" {
		report.LeftOut = r.missingFile(ctx, report.Set)
	}
	report.Computer = thisComputer()
	report.FirstWave = r.firstWave()
	report.Signed = r.signedText(last.Signed, failure)
	report.Warnings = r.warnings
	r.sendReport(ctx, &last, &report)
}

// signedText returns the text for the report. A run that has failed and cannot sign leaves the last one, with its date.
func (r *run) signedText(last *api.SignedPolicy, failure error) *api.SignedPolicy {
	if r.Text == "" {
		return nil
	}
	if r.Keys == nil {
		return last
	}
	signed, err := signText(r.Policy, r.Keys.Repo, last)
	if err != nil && failure != nil {
		return last
	}
	if err != nil {
		message, _ := warning(err)
		r.warn("the cluster cannot show the policy "+r.Name+": "+message, "keep a copy of its file, because no other computer can get it from the cluster")
	}
	return signed
}

// firstWave returns the first wave that the policy names, or nil. The default plan needs no label, so no canary is missing then.
func (p *Policy) firstWave() *api.Wave {
	if len(p.Plan.Waves) == 0 {
		return nil
	}
	return &p.Plan.Waves[0]
}

// thisComputer returns the name that a report gives to the timer's computer. It is never empty.
func thisComputer() string {
	name, _ := os.Hostname() // it only tells timers apart
	return text.Head(text.OneLine(cmp.Or(name, "unnamed")), protocol.MaxPolicyComputer)
}

// resultOfDate returns what this run or an earlier one has done about the last date.
func (r *run) resultOfDate(last *api.PolicyReport) (result, set string) {
	own := r.setOf(r.due.date)
	switch {
	case !slices.Contains([]Result{"", NotDue, Stopped}, r.out.Result):
		return string(r.out.Result), r.out.Set
	case slices.ContainsFunc(r.rollouts, func(o api.Rollout) bool { return o.Version == own }):
		return string(RolledOut), own
	case last.Date == r.due.date && last.Result != "" && last.Result != string(Paused):
		return last.Result, last.Set
	case r.out.Result == NotDue:
		return string(NotDue), ""
	}
	return "", ""
}

// warn reports a problem that does not stop the run, also to the cluster.
func (r *run) warn(message, next string) {
	if !slices.Contains(r.warnings, newProblem(message, next)) {
		r.Warn(message, next)
	}
	r.note(message, next)
}

// note adds a warning to the report.
func (r *run) note(message, next string) {
	p := newProblem(message, next)
	if len(r.warnings) < protocol.MaxPolicyList && !slices.Contains(r.warnings, p) {
		r.warnings = append(r.warnings, p)
	}
}

// reported returns the policies that the cluster knows. ok is false if it does not answer.
func (r *Runner) reported(ctx context.Context) (known []api.PolicyStatus, ok bool) {
	known, err := get[[]api.PolicyStatus](ctx, r.Client, "/v1/policies")
	r.warnUnreported(ctx, err)
	return known, err == nil
}

// lastReport returns the last report of a policy with its text, or only the name. ok is false if the cluster does not answer.
func (r *Runner) lastReport(ctx context.Context, name string) (_ api.PolicyStatus, ok bool) {
	last, err := r.readPolicy(ctx, name)
	r.warnUnreported(ctx, err)
	return last, err == nil
}

// sendReport sends a report, unless it only repeats a recent one.
func (r *Runner) sendReport(ctx context.Context, last *api.PolicyStatus, report *api.PolicyReport) {
	if time.Since(last.LastRun).Abs() < reportEvery && reflect.DeepEqual(&last.PolicyReport, report) {
		return
	}
	err := r.Client.Do(ctx, http.MethodPut, "/v1/policies/"+last.Name+"/report", report, nil)
	r.warnUnreported(ctx, err)
}

// warnUnreported warns of an error that keeps a report from the cluster, unless it is nil.
func (r *Runner) warnUnreported(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		message, next := warning(err)
		r.Warn("this run could not be reported to the cluster: "+message, next)
	}
}

func newProblem(message, next string) api.PolicyProblem {
	return api.PolicyProblem{Message: reportedText(message), Hint: reportedText(next)}
}

// reportedText makes a text fit into a report, which every viewer can read.
func reportedText(s string) string {
	return text.Head(text.OneLine(secreturl.Redact(s)), protocol.MaxPolicyText)
}

func reportedPath(file string) string {
	if whole, err := filepath.Abs(file); err == nil {
		file = whole
	}
	return reportedText(file)
}
