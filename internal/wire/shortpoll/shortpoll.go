// Package shortpoll is the short form of polls and their answers, for agents and nodes alike.
//
// A node remembers the last poll of each agent, and names it in PollResponse.Repeat. While nothing has
// changed, the agent sends that name instead of the poll, and the node answers the remembered poll again.
// If the answer is the same too, it sends only the time of the next poll. Large polls travel compressed,
// and a scan as its difference from the last one. Without an open connection, a short poll is sealed with a Pass.
//
// It must never change what a poll or an answer means: both ends see whole ones.
package shortpoll

import (
	"reflect"
	"strconv"
	"strings"
	"time"

	"redflag/api"
)

// Path is the route of a short poll. Its query is the name of the poll that it repeats, and the gauges
// of the machine: NAME.FREE.TOTAL.LOAD.BATTERY, in base 36, empty if unknown. Now and then .DOWN.UP
// follows, the bytes that its polls have taken.
//
// The answer is a PollResponse, or the text of Unchanged, or empty if the node needs the whole poll.
const Path = "/v1/poll"

const (
	base    = 36
	maxName = 32 // bytes
)

// Repeatable returns a poll without the parts that count once. A short poll stands for that.
func Repeatable(req *api.PollRequest) api.PollRequest {
	out := *req
	out.Reports, out.Incidents, out.Swarms, out.Trust.CSR = nil, nil, nil, nil
	out.Link = withoutMeter(req.Link)
	if req.Seeding != nil && req.Seeding.InfoHashes != nil {
		seeding := *req.Seeding
		seeding.InfoHashes, out.Seeding = nil, &seeding
	}
	return out
}

// Lasting returns the parts of an answer that hold until another answer replaces them.
func Lasting(resp *api.PollResponse) api.PollResponse {
	return api.PollResponse{
		Nodes: resp.Nodes, StartSpread: resp.StartSpread, CutOff: resp.CutOff, Waiting: resp.Waiting, Soak: resp.Soak,
		Index: resp.Index, Repeat: resp.Repeat, Allowance: resp.Allowance, Protocol: resp.Protocol,
		Search: resp.Search,
	}
}

// HasNews reports whether an answer has more than its Lasting parts and its times.
func HasNews(resp *api.PollResponse) bool {
	rest := *resp
	rest.Nodes, rest.StartSpread, rest.CutOff, rest.Waiting, rest.Soak = nil, 0, false, nil, nil
	rest.Index, rest.Repeat, rest.NextPoll, rest.Now, rest.Allowance, rest.Protocol = 0, "", 0, time.Time{}, nil, 0
	rest.Search = 0
	fields := reflect.ValueOf(&rest).Elem() // so that a new field cannot be forgotten
	for i := range fields.NumField() {      //nolint:modernize // Fields describes each of them, which takes most of the time
		if field := fields.Field(i); !field.IsZero() && (field.Kind() != reflect.Slice || field.Len() > 0) {
			return true
		}
	}
	return false
}

// Gauges are the parts of a machine's readiness and meter that differ from one poll to the next.
type Gauges struct {
	diskFree, diskTotal *int64
	load, battery       *int
	pollsDown, pollsUp  *int64
}

func gaugesOf(r *api.Readiness) Gauges {
	if r == nil {
		return Gauges{}
	}
	return Gauges{diskFree: r.DiskFree, diskTotal: r.DiskTotal, load: r.LoadPercent, battery: r.Battery}
}

// In returns a copy of r with these gauges, or nil if r is nil.
func (g Gauges) In(r *api.Readiness) *api.Readiness {
	if r == nil {
		return nil
	}
	out := *r
	out.DiskFree, out.DiskTotal, out.LoadPercent, out.Battery = g.diskFree, g.diskTotal, g.load, g.battery
	return &out
}

func query(name string, g Gauges) string {
	fields := []string{name, format(g.diskFree), format(g.diskTotal), format(g.load), format(g.battery)}
	if g.pollsDown != nil || g.pollsUp != nil {
		fields = append(fields, format(g.pollsDown), format(g.pollsUp))
	}
	return strings.Join(fields, ".")
}

func format[T int | int64](v *T) string {
	if v == nil {
		return ""
	}
	return strconv.FormatInt(int64(*v), base)
}

// ParseQuery returns the name and the gauges of a short poll. Later versions may append to the query.
func ParseQuery(s string) (name string, g Gauges, err error) {
	f := strings.SplitN(s, ".", 8)
	if len(f) < 5 || !validName(f[0]) || !parse(f[1], &g.diskFree) || !parse(f[2], &g.diskTotal) || !parse(f[3], &g.load) || !parse(f[4], &g.battery) ||
		len(f) > 6 && (!parse(f[5], &g.pollsDown) || !parse(f[6], &g.pollsUp)) {
		return "", Gauges{}, api.Errorf(api.CodeInvalid, "%.100q is not a short poll", s)
	}
	return f[0], g, nil
}

func parse[T int | int64](s string, into **T) bool {
	if s == "" {
		return true
	}
	n, err := strconv.ParseInt(s, base, 64)
	*into = new(T(n))
	return err == nil && int64(**into) == n
}

// Name returns the name of a poll and its answer, from numbers that identify each.
func Name(poll, answer uint32) string {
	return strconv.FormatUint(uint64(poll)<<32|uint64(answer), base)
}

// Names reports whether name belongs to the poll with this number.
func Names(name string, poll uint32) bool {
	n, err := strconv.ParseUint(name, base, 64)
	return err == nil && n>>32 == uint64(poll)
}

func validName(s string) bool {
	return s != "" && len(s) <= maxName && !strings.ContainsFunc(s, func(r rune) bool { return (r < '0' || r > '9') && (r < 'a' || r > 'z') })
}

// Unchanged returns the answer to a short poll that has nothing new: the time until the next poll in
// milliseconds, a space, and the node's Unix time, both in base 36.
func Unchanged(resp *api.PollResponse) []byte {
	b := strconv.AppendInt(make([]byte, 0, 24), time.Duration(resp.NextPoll).Milliseconds(), base)
	return strconv.AppendInt(append(b, ' '), resp.Now.Unix(), base)
}

func parseUnchanged(s string, resp *api.PollResponse) error {
	next, now, _ := strings.Cut(s, " ")
	ms, errNext := strconv.ParseInt(next, base, 40)
	seconds, errNow := strconv.ParseInt(now, base, 40)
	if errNext != nil || errNow != nil {
		return api.Errorf(api.CodeInvalid, "%.100q is not the answer to a short poll", s)
	}
	resp.NextPoll, resp.Now = api.Duration(time.Duration(ms)*time.Millisecond), time.Unix(seconds, 0).UTC()
	return nil
}
