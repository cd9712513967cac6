package dashboard

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"redflag/e2e/browsertest"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// accessible fails on whatever axe finds. It is for settled pages.
func (b *browser) accessible(name, options string) {
	b.t.Helper()
	type violation struct {
		ID   string   `json:"id"`
		Help string   `json:"help"`
		HTML []string `json:"html"`
	}
	ctx, cancel := context.WithTimeout(b.ctx, testwait.Patience)
	defer cancel()
	if b.eval("typeof axe") != "object" {
		_, err := chromedp.Run(ctx, chromedp.Evaluate[int](b.axe+"; 0"))
		require.NoError(b.t, err, "axe loads")
	}
	found, err := chromedp.Run(ctx, chromedp.Evaluate[[]violation](
		`axe.run(document, {resultTypes: ['violations'], `+options+`}).then(r => r.violations.map(v => ({id: v.id, help: v.help, html: v.nodes.slice(0, 3).map(n => n.html)})))`,
		chromedp.EvalAwaitPromise))
	require.NoError(b.t, err, "axe runs on %s", name)
	for _, v := range found {
		b.t.Errorf("%s: axe finds %s (%s): %v", name, v.ID, v.Help, v.HTML)
	}
}

// shoot checks that a settled page can be read on a laptop and on a phone. The long form, and every run that takes pictures, also has axe
// check it in both colour schemes.
func (b *browser) shoot(name string) {
	b.t.Helper()
	b.settled()
	b.offers()
	b.resize(desktop)
	b.scheme("light")
	b.speaksPlainly(name)
	b.fits(name, desktop)
	b.resize(phone)
	b.eval(`[...document.querySelectorAll("details.rf-card")].slice(0, 5).forEach(d => d.open = true)`)
	b.fits(name, phone)
	b.picture(name, "light", phone)
	if !tier.Long() && !takesPictures() && !slices.Contains(alwaysChecked, name) {
		b.resize(desktop)
		return
	}
	b.scheme("dark")
	b.picture(name, "dark", phone)
	b.resize(desktop)
	b.picture(name, "dark", desktop)
	b.accessible(name+" dark", `runOnly: ["color-contrast", "link-in-text-block"]`) // only colours differ
	b.scheme("light")
	b.resize(desktop)
	b.picture(name, "light", desktop)
	b.accessible(name+" light", "")
}

// alwaysChecked lists the views that axe checks in the short form too. Together they have
// tables, forms, charts, a dialog, and the colours of each state.
var alwaysChecked = []string{"overview", "health", "tasks", "new-rollout", "confirm", "rollout-failed", "metrics", "fleet-agents"}

func takesPictures() bool { return os.Getenv(dashboardTest) == "pictures" }

// The widths of the screens, in pixels.
const phone, desktop = 390, browsertest.Width

func (b *browser) resize(width int64) {
	b.t.Helper()
	call(b, emulation.SetDeviceMetricsOverride, emulation.SetDeviceMetricsOverrideParams{
		Width: width, Height: 900, DeviceScaleFactor: 1, Mobile: width == phone,
	})
	b.drawn()
}

func (b *browser) scheme(name string) {
	b.t.Helper()
	call(b, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{
		{Name: "prefers-color-scheme", Value: name},
	}})
	b.until("the scheme is "+name, `document.documentElement.dataset.mantineColorScheme === "`+name+`"`)
	b.until("the colours have stopped fading", `!document.getAnimations().some(a => a instanceof CSSTransition && a.transitionProperty.endsWith("color"))`)
}

// texts is a script that lists the visible text nodes of the page and of its dialog, except for code and log lines.
const texts = `(() => {
	const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT), all = [];
	while (walker.nextNode()) {
		const parent = walker.currentNode.parentElement;
		if (parent.checkVisibility() && !parent.closest("pre, svg, thead, .rf-log, .rf-skip, [role=tooltip]")) all.push(walker.currentNode);
	}
	return all;
})()`

// layoutFaults has a script for each fault, which lists the parts of the page that have it.
var layoutFaults = map[string]string{
	"has to be scrolled sideways": `[...document.querySelectorAll("html, .rf-table")].filter(e => e.scrollWidth > e.clientWidth + 1).map(e => e.ariaLabel ?? "the page")`,
	"is cut off": texts + `.filter(n => {
		for (let e = n.parentElement; e !== document.body; e = e.parentElement) {
			if (getComputedStyle(e).overflowX === "hidden" && e.scrollWidth > e.clientWidth + 1) return true;
		}
	}).map(n => n.data)`,
	"has one word to a line": texts + `.filter(n => {
		const range = new Range();
		range.selectNodeContents(n);
		const lines = new Set([...range.getClientRects()].map(r => Math.round(r.top))).size;
		const words = n.data.trim().split(/\s+/).length;
		return words > 2 && lines >= words && n.parentElement.closest("td, li, dd, p")?.clientWidth < 200;
	}).map(n => n.data)`,
}

// fits fails if the page does not fit the width that it has now.
func (b *browser) fits(name string, width int) {
	b.t.Helper()
	for fault, script := range layoutFaults {
		if found := b.eval(script); found != "" {
			b.t.Errorf("%s at %d px: this %s: %s", name, width, fault, found)
		}
	}
}

// terminalWords matches what a page must translate: a command as the next step, a binary unit, and a time of another zone.
var terminalWords = regexp.MustCompile(`.{0,40}([a-z]: (sudo )?redflag [a-z]|\d ?[KMGT]iB\b|\d{4}-\d\d-\d\d \d\d:\d\d UTC).{0,40}`)

// speaksPlainly fails if the page has sentences for a terminal.
func (b *browser) speaksPlainly(name string) {
	b.t.Helper()
	inUTC := b.eval(`Intl.DateTimeFormat().resolvedOptions().timeZone`) == "UTC"
	for _, found := range terminalWords.FindAllStringSubmatch(b.eval(texts+`.map((n, i, all) => (n.parentElement === all[i - 1]?.parentElement ? "" : "\n") + n.data).join("")`), -1) {
		if !inUTC || !strings.HasSuffix(found[1], "UTC") {
			b.t.Errorf("%s says: %s", name, found[0])
		}
	}
}

func (b *browser) picture(name, scheme string, width int) {
	if takesPictures() {
		b.eval("scrollTo(0, 0)")
		b.shot(fmt.Sprintf("%s-%s-%d", name, scheme, width))
	}
}
