//go:build oned

package oned

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/chromedp/cdproto/target"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/internal/run"
	"one-clvm/test/lab/labtest"
)

// pageTime bounds each wait for a page, on a busy machine.
const pageTime = 2 * time.Minute

// tab is a tab of headless Chromium. Its methods select elements by XPath.
type tab struct {
	*site
	ctx context.Context
}

// startBrowser starts Chromium with a new profile and returns its first tab. Chromium ends with the test.
func (s *site) startBrowser() *tab {
	program, err := run.LookPath("chromium")
	require.NoError(s, err, "Chromium is missing: install the package chromium")
	// Sunstone moves buttons into an overflow menu if the window is narrow.
	allocator, stop := chromedp.NewExecAllocator(context.Background(), append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(program), chromedp.WindowSize(1600, 1100), chromedp.WSURLReadTimeout(pageTime), chromedp.DisableGPU,
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("no-sandbox", os.Geteuid() == 0), // Chromium refuses to start its sandbox as root
	)...)
	s.whole.Cleanup(stop)
	return s.attachTab(allocator)
}

// attachTab returns the tab that chromedp.NewContext selects. If the test fails, a screenshot of the tab is kept.
func (s *site) attachTab(parent context.Context, options ...chromedp.ContextOption) *tab {
	ctx, closeTab := chromedp.NewContext(parent, options...)
	s.whole.Cleanup(closeTab)
	require.NoError(s, chromedp.Run(ctx))
	t := &tab{site: s, ctx: ctx}
	s.whole.Cleanup(func() {
		if s.whole.Failed() {
			t.keepPage()
		}
	})
	return t
}

// keepPage saves a screenshot and the HTML of the tab next to the logs of the failed test.
func (t *tab) keepPage() {
	ctx, cancel := context.WithTimeout(t.ctx, pageTime)
	defer cancel()
	var picture []byte
	var html string
	assert.NoError(t.whole, chromedp.Run(ctx, chromedp.Evaluate("document.body.outerHTML", &html), chromedp.CaptureScreenshot(&picture)))
	dir := filepath.Join(os.Getenv(labtest.FailuresVariable), t.whole.Name())
	path := filepath.Join(dir, "tab-"+time.Now().UTC().Format("20060102T150405.000"))
	assert.NoError(t.whole, os.MkdirAll(dir, 0o755))
	assert.NoError(t.whole, os.WriteFile(path+".png", picture, 0o644))
	assert.NoError(t.whole, os.WriteFile(path+".html", []byte(html), 0o644))
	t.whole.Logf("a screenshot is in %s.png", path)
}

// runActions runs the actions in the tab.
func (t *tab) runActions(actions ...chromedp.Action) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.ctx, pageTime)
	defer cancel()
	require.NoError(t, chromedp.Run(ctx, actions...))
}

// callScript calls a JavaScript function with one argument in the page, and decodes the return value into result.
func (t *tab) callScript(function string, argument, result any) {
	t.Helper()
	encoded, err := json.Marshal(argument)
	require.NoError(t, err)
	t.runActions(chromedp.Evaluate(fmt.Sprintf("(%s)(%s)", function, encoded), result))
}

// findScript reports whether a matching element is enabled and is not covered by another element, and optionally
// clicks the first such element. The search and the click are one step, because Sunstone's menus move while they open.
const findScript = `({xpath, click}) => {
	const found = document.evaluate(xpath, document, null, XPathResult.ORDERED_NODE_SNAPSHOT_TYPE)
	for (let i = 0; i < found.snapshotLength; i++) {
		const element = found.snapshotItem(i)
		if (element.closest('[disabled], [aria-disabled=true], .disabled')) continue
		element.scrollIntoView({block: 'nearest'})
		const box = element.getBoundingClientRect()
		const top = document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2)
		if (!element.contains(top)) continue
		if (click) {
			element.focus()
			top.dispatchEvent(new MouseEvent('click', {bubbles: true, cancelable: true}))
		}
		return true
	}
	return false
}`

// isVisible reports whether a user could click an element now.
func (t *tab) isVisible(xpath string) (found bool) {
	t.Helper()
	t.callScript(findScript, map[string]any{"xpath": xpath}, &found)
	return found
}

// tryClick clicks an element if a user could do so now, and reports whether it has clicked.
func (t *tab) tryClick(xpath string) (found bool) {
	t.Helper()
	t.callScript(findScript, map[string]any{"xpath": xpath, "click": true}, &found)
	return found
}

const textsScript = `xpath => {
	const found = document.evaluate(xpath, document, null, XPathResult.ORDERED_NODE_SNAPSHOT_TYPE)
	return Array.from({length: found.snapshotLength}, (_, i) => found.snapshotItem(i).textContent)
}`

// readTexts returns the text of each matching element or attribute.
func (t *tab) readTexts(xpath string) (texts []string) {
	t.Helper()
	t.callScript(textsScript, xpath, &texts)
	return texts
}

// clickUntil clicks along a path of elements until the goal is visible. Each round clicks the last element of the path
// that is visible, so a menu that Sunstone closes by rendering it again is reopened.
func (t *tab) clickUntil(goal string, path ...string) {
	t.Helper()
	t.await(strings.Join(append(path, goal), " -> "), pageTime, func() bool {
		if t.isVisible(goal) {
			return true
		}
		for i := len(path) - 1; i >= 0; i-- {
			if t.tryClick(path[i]) {
				break
			}
		}
		return false
	})
}

// click waits for an element and clicks it once.
func (t *tab) click(xpath string) {
	t.Helper()
	t.await("click "+xpath, pageTime, func() bool { return t.tryClick(xpath) })
}

// awaitElement waits until an element is visible.
func (t *tab) awaitElement(xpath string) {
	t.Helper()
	t.clickUntil(xpath)
}

// fill types text into an input field.
func (t *tab) fill(xpath, text string) {
	t.Helper()
	t.click(xpath)
	t.runActions(chromedp.KeyEvent(text))
}

// openTab calls open, which must make the page open a new tab, and returns that tab.
func (t *tab) openTab(open func()) *tab {
	t.Helper()
	opened := chromedp.WaitNewTarget(t.ctx, func(info *target.Info) bool { return info.URL != "" })
	open()
	select {
	case id := <-opened:
		return t.attachTab(t.ctx, chromedp.WithTargetID(id))
	case <-time.After(pageTime):
		require.FailNow(t, "no tab was opened")
		return nil
	}
}
