package dashboard

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/page"
	cdpruntime "github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"redflag/e2e/browsertest"
	"redflag/e2e/harness"
	"redflag/internal/testing/testwait"
)

// dashboardDir is where the pages' source, their build and the screenshots are.
const dashboardDir = harness.Repository + "/node/dashboard"

// dashboardTest is the environment variable that make test-dashboard sets. Without it, the test
// of the dashboard is skipped, because it needs a browser. With the value "pictures", the test
// saves pictures of all pages and those of the manual, which takes much longer.
const dashboardTest = "REDFLAG_DASHBOARD"

// needDashboard returns the path of the browser to drive.
func needDashboard(t *testing.T) string {
	t.Helper()
	if os.Getenv(dashboardTest) == "" {
		t.Skip("drives a browser: run make test-dashboard")
	}
	_, err := os.Stat(filepath.Join(dashboardDir, "dist", "index.html"))
	require.NoError(t, err, "the dashboard is not built: run make build")
	path, err := exec.LookPath("chromium")
	require.NoError(t, err, "on Debian: apt-get install chromium")
	return path
}

// browser is one tab, signed in to nothing yet. Whatever it complains of on
// its console fails the test, and so does a request to another host.
type browser struct {
	t    *testing.T
	ctx  context.Context
	base string
	axe  string

	bin   string // what the commands that pages offer are checked with
	known map[string]bool

	mu       sync.Mutex
	troubles []string
	excused  []string // what a troubled line may contain
}

func newBrowser(m *harness.Mesh, chromium, base string) *browser {
	t := m.T
	t.Helper()
	axe, err := os.ReadFile(filepath.Join(dashboardDir, "node_modules", "axe-core", "axe.min.js"))
	require.NoError(t, err, "run make dashboard")
	ctx := browsertest.NewTab(t, chromium, chromedp.Flag("ignore-certificate-errors", strings.HasPrefix(base, "https:"))) // a test's own CA
	b := &browser{t: t, ctx: ctx, base: base, axe: string(axe), bin: m.Bin, known: map[string]bool{}}
	require.NoError(t, chromedp.Listen(ctx, b.listen))
	_, err = chromedp.Call(ctx, network.Enable, network.EnableParams{})
	require.NoError(t, err)
	_, err = chromedp.Call(ctx, log.Enable, cdp.Empty{})
	require.NoError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			b.logDialogs() // first, because CI cuts long output
			b.shot("failed")
			t.Logf("the page at %s says:\n%s", b.eval("location.href"), b.eval("document.body.innerText"))
		}
	})
	return b
}

// logDialogs logs the text of the open dialogs, and what their fields hold except for passwords.
func (b *browser) logDialogs() {
	text := b.eval(`[...document.querySelectorAll('[role="dialog"]')].flatMap(d => [
		d.innerText,
		...[...d.querySelectorAll('input:not([type="password"], [type="hidden"])')].map(e => (e.labels[0]?.innerText ?? e.ariaLabel) + ": " + e.value),
	]).join("\n")`)
	if text != "" {
		b.t.Logf("the open dialog says:\n%s", text)
	}
}

func (b *browser) listen(ev any) {
	switch ev := ev.(type) {
	case *cdpruntime.EventExceptionThrown:
		b.trouble("exception: %s", ev.ExceptionDetails.Text+" "+description(ev.ExceptionDetails.Exception))
	case *cdpruntime.EventConsoleAPICalled:
		if ev.Type == cdpruntime.ConsoleAPICalledTypeError || ev.Type == cdpruntime.ConsoleAPICalledTypeWarning {
			args, _ := json.Marshal(ev.Args)
			b.trouble("console %s: %s", ev.Type, args)
		}
	case *log.EventEntryAdded:
		if ev.Entry.Level == log.EntryLevelError || ev.Entry.Source == log.EntrySourceSecurity {
			b.trouble("log: %s %s (%s)", ev.Entry.Source, ev.Entry.Text, ev.Entry.URL)
		}
	case *network.EventRequestWillBeSent:
		u, err := url.Parse(ev.Request.URL)
		b.mu.Lock()
		base := b.base
		b.mu.Unlock()
		if err != nil || (u.Scheme != "data" && u.Scheme != "blob" && "http://"+u.Host != base) {
			b.trouble("a request to another host: %s", ev.Request.URL)
		}
	}
}

func description(o *cdpruntime.RemoteObject) string {
	if o == nil {
		return ""
	}
	return o.Description
}

func (b *browser) trouble(format string, args ...any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.troubles = append(b.troubles, fmt.Sprintf(format, args...))
}

// excuse lets lines that contain one of parts pass, for failures that a test
// brings about itself.
func (b *browser) excuse(parts ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.excused = append(b.excused, parts...)
}

func (b *browser) requireQuiet() {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, line := range b.troubles {
		excused := false
		for _, part := range b.excused {
			excused = excused || strings.Contains(line, part)
		}
		require.True(b.t, excused, "the console has: %s", line)
	}
}

func (b *browser) run(what string, actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, testwait.Patience)
	defer cancel()
	require.NoError(b.t, chromedp.Do(ctx, actions...), what)
}

// call sends one command of the DevTools protocol.
func call[P, R any](b *browser, cmd cdp.Command[P, R], params P) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, testwait.Patience)
	defer cancel()
	_, err := chromedp.Call(ctx, cmd, params)
	require.NoError(b.t, err, cmd.Method)
}

func (b *browser) eval(js string) string {
	ctx, cancel := context.WithTimeout(b.ctx, testwait.Patience/4)
	defer cancel()
	out, err := chromedp.Run(ctx, chromedp.Evaluate[string]("String("+js+")"))
	if err != nil {
		return err.Error()
	}
	return out
}

func (b *browser) until(what, js string) {
	b.t.Helper()
	b.t.Log(what)
	require.Eventually(b.t, func() bool { return b.eval("Boolean("+js+")") == "true" }, testwait.Patience, 100*time.Millisecond, what)
}

// open goes to a place of the dashboard as a link from outside does.
func (b *browser) open(path string) {
	b.t.Helper()
	b.run("open "+path, chromedp.Navigate(b.base+path))
}

// see waits until a text stands on the page.
func (b *browser) see(text string) {
	b.t.Helper()
	q, _ := json.Marshal(text)
	b.until("see "+text, "document.body.innerText.includes("+string(q)+")")
}

// settled waits until nothing on the page is loading.
func (b *browser) settled() {
	b.t.Helper()
	b.until("the page settles", `document.querySelector('main h1, form') && !document.querySelector('[aria-busy="true"], .mantine-Loader-root')`)
}

// steady fails if parts of a page have moved while it loaded, by the measure that browsers call
// cumulative layout shift. After three seconds a page shows what it has, so later moves do not count.
func (b *browser) steady(name string) {
	b.t.Helper()
	b.settled()
	b.drawn()
	shift, err := strconv.ParseFloat(b.eval(`(o => (o.observe({type: "layout-shift", buffered: true}), o.takeRecords()))(new PerformanceObserver(() => {}))
		.filter(e => e.startTime < 3000).reduce((sum, e) => sum + e.value, 0)`), 64)
	require.NoError(b.t, err)
	b.t.Logf("layout shift of %s: %.4f", name, shift)
	require.Less(b.t, shift, 0.02, "%s jumps while it loads", name)
}

const byName = `//*[self::a or self::button or @role="option" or @role="tab" or self::label][normalize-space(.)=%[1]q or @aria-label=%[1]q][not(@disabled)]`

// click presses the button, link, tab or option of that name, once it is enabled.
func (b *browser) click(name string) {
	b.t.Helper()
	b.run("click "+name, chromedp.Click(fmt.Sprintf(byName, name), chromedp.NodeVisible))
}

// confirm presses a button of the open question, whose command must be one.
func (b *browser) confirm(name string) {
	b.t.Helper()
	b.offers()
	b.run("confirm "+name, chromedp.Click(fmt.Sprintf(`//section[@role="dialog"]//button[normalize-space(.)=%q][not(@disabled)]`, name), chromedp.NodeVisible))
}

// choose picks an option of the select of that label.
func (b *browser) choose(label, option string) {
	b.t.Helper()
	b.run("open "+label, chromedp.Click(field(label), chromedp.NodeVisible))
	b.click(option)
}

// field finds the input that has a label.
func field(label string) string {
	return fmt.Sprintf(`//input[@aria-label=%[1]q or @id=//label[starts-with(normalize-space(.),%[1]q)]/@for]`, label)
}

func (b *browser) fill(label, text string) {
	b.t.Helper()
	b.run("fill "+label, chromedp.SendKeys(field(label), text, chromedp.NodeVisible))
}

// refill writes over what a field has, once it takes input. It fails if the page replaces the field meanwhile,
// because a user would lose keystrokes then.
func (b *browser) refill(label, text string) {
	b.t.Helper()
	at, _ := json.Marshal(field(label))
	b.until("select the text of "+label, `(e => {
		window.refilled = e;
		e.focus();
		e.select();
		return document.activeElement === e;
	})(document.evaluate(`+string(at)+`, document, null, XPathResult.FIRST_ORDERED_NODE_TYPE).singleNodeValue)`)
	b.run("refill "+label, chromedp.KeyEvent(text))
	require.Equal(b.t, "true", b.eval("refilled.isConnected"), "the page replaced the field %s during typing", label)
}

// drag moves the mouse, pressed, from the middle of one element to another's.
func (b *browser) drag(from, to string) {
	b.t.Helper()
	middle := func(selector string) (x, y float64) {
		q, _ := json.Marshal(selector)
		at := b.eval("(r => JSON.stringify([r.x + r.width / 2, r.y + r.height / 2]))(document.querySelector(" + string(q) + ").getBoundingClientRect())")
		var xy [2]float64
		require.NoError(b.t, json.Unmarshal([]byte(at), &xy), "%s is at %s", selector, at)
		return xy[0], xy[1]
	}
	x1, y1 := middle(from)
	x2, y2 := middle(to)
	mouse := func(typ input.DispatchMouseEventType, x, y float64) {
		call(b, input.DispatchMouseEvent, input.DispatchMouseEventParams{Type: typ, X: x, Y: y, Button: input.MouseButtonLeft, Buttons: 1, ClickCount: 1})
	}
	mouse(input.DispatchMouseEventTypeMousePressed, x1, y1)
	for _, part := range []float64{0.3, 0.7, 1} {
		mouse(input.DispatchMouseEventTypeMouseMoved, x1+part*(x2-x1), y1+part*(y2-y1))
	}
	mouse(input.DispatchMouseEventTypeMouseReleased, x2, y2)
}

// offers lets the CLI judge every command that the page offers: whoever copies
// one must not find that a flag is called otherwise.
func (b *browser) offers() {
	b.t.Helper()
	var commands []string
	list := b.eval(`JSON.stringify([...document.querySelectorAll('[data-cli]')].map(e => e.dataset.cli).concat([...document.querySelectorAll('pre')].map(e => e.innerText)))`)
	require.NoError(b.t, json.Unmarshal([]byte(list), &commands), list)
	for _, line := range commands {
		for command := range strings.SplitSeq(line, " && ") {
			if !strings.HasPrefix(command, "redflag ") || b.known[command] {
				continue
			}
			b.known[command] = true
			sh := exec.Command("bash", "-c", b.bin+strings.TrimPrefix(command, "redflag")+" --help")
			out, err := sh.CombinedOutput()
			require.NoError(b.t, err, "a page offers %q\n%s", command, out)
		}
	}
}

// key presses a key of which the page takes the default away, as a browser
// does then: no character follows.
func (b *browser) key(key, code string) {
	b.t.Helper()
	for _, typ := range []input.DispatchKeyEventType{input.DispatchKeyEventTypeRawKeyDown, input.DispatchKeyEventTypeKeyUp} {
		call(b, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: typ, Key: key, Code: code})
	}
}

// drawn waits until the browser has drawn the page as it is now.
func (b *browser) drawn() {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, testwait.Patience)
	defer cancel()
	_, err := chromedp.Run(ctx, chromedp.Evaluate[int](
		`new Promise(done => requestAnimationFrame(() => requestAnimationFrame(() => done(0))))`, chromedp.EvalAwaitPromise))
	require.NoError(b.t, err)
}

// shot saves a picture of the whole page, or of the window if a dialog is open.
func (b *browser) shot(name string) {
	b.capture(filepath.Join(dashboardDir, "screenshots"), name, b.eval(`document.querySelector('[role="dialog"]')`) == "null")
}

// illustrate saves the window as a picture of the manual, if the test takes pictures.
func (b *browser) illustrate(name string) {
	if takesPictures() {
		b.settled()
		b.scheme("light")
		b.resize(desktop)
		b.capture(filepath.Join(harness.Repository, "docs", "images"), name, false)
	}
}

func (b *browser) capture(dir, name string, beyond bool) {
	ctx, cancel := context.WithTimeout(b.ctx, testwait.Patience)
	defer cancel()
	var png []byte
	res, err := chromedp.Call(ctx, page.CaptureScreenshot, page.CaptureScreenshotParams{
		Format: page.CaptureScreenshotFormatPng, CaptureBeyondViewport: &beyond,
	})
	if err == nil {
		png = res.Data
	}
	if err == nil {
		err = os.MkdirAll(dir, 0o700)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, name+".png"), png, 0o600)
	}
	if err != nil {
		b.t.Errorf("no screenshot %s: %v", name, err)
	}
}

// operatorKey reads the credential that the first node wrote.
func operatorKey(m *harness.Mesh) string { return keyIn(m, m.Path("n1", "operator.json")) }

// keyIn returns the key in a credential file, as text.
func keyIn(m *harness.Mesh, path string) string {
	m.T.Helper()
	var cred struct{ Key string }
	require.NoError(m.T, harness.ReadJSON(path, &cred))
	require.NotEmpty(m.T, cred.Key)
	return cred.Key
}
