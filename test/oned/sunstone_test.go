//go:build oned

package oned

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"one-clvm/opennebula"
	"one-clvm/test/guest"
)

// A user operates a VM of one-clvm in the real Sunstone, from instantiation to termination.
func TestSunstone(t *testing.T) {
	requireFireEdge(t)
	s := startNative(t)
	var ui sunstone
	web := &vm{site: s}
	s.step("a template", s.createSunstoneTemplate)
	s.step("FireEdge starts", s.startFireEdge)
	s.step("log in", func() {
		ui = sunstone{s.startBrowser()}
		ui.logIn()
	})
	s.step("instantiate", func() { web.id = ui.instantiateTemplate() })
	s.step("create an image from an archive", ui.checkImageForm)
	s.step("the driver of one-clvm runs the VM", func() {
		web.awaitNativeBoots(1)
		require.FileExists(s, web.directory()+"/domain.xml")
	})
	s.step("warnings", func() {
		require.NoError(s, s.oned.AddVMWarnings(s.Context(), web.id, []string{"the first warning", "the second warning"}))
		ui.openVM(web)
		ui.awaitElement(fmt.Sprintf(`//tr[contains(., %q)]//span[contains(., "the first warning") and contains(., "the second warning")]`, opennebula.WarningAttribute))
	})
	s.step("console", func() { ui.checkConsole(web) })
	s.step("graphs", func() { ui.checkGraphs(web) })
	s.step("the same actions and fields as under the stock driver", func() { ui.compareWithStockVM(web) })
	s.step("power off", func() {
		ui.runAction(web, stateMenu, "Poweroff")
		web.is("POWEROFF")
		assert.Empty(s, strings.TrimSpace(s.nativeVirsh("list --name")))
	})
	s.step("resume", func() {
		ui.runAction(web, stateMenu, "Resume")
		web.awaitNativeBoots(web.last.Boots + 1)
	})
	s.step("terminate", func() {
		ui.runAction(web, deleteMenu, "Terminate")
		web.is("DONE")
		assert.Empty(s, strings.TrimSpace(s.nativeVirsh("list --all --name")))
	})
}

// The test's network namespace has a bridge with this address, and no route to any other network.
const (
	bridgeAddress   = "192.0.2.1/24"
	bridgeBroadcast = "192.0.2.255:9"
)

// sunstoneHardware is the part of a VM template that does not depend on the datastore. The boot sector guest has no
// network driver, so the NIC is an rtl8139, the model that receives packets without a driver. Sunstone's template form
// writes the last two attributes.
const sunstoneHardware = `CPU = 0.1
MEMORY = 32
NIC = [ NETWORK = "lan", MODEL = "rtl8139" ]
GRAPHICS = [ TYPE = "VNC", LISTEN = "127.0.0.1" ]
OS = [ MACHINE = "pc" ]
HYPERVISOR = "kvm"
SCHED_REQUIREMENTS = "(HYPERVISOR=kvm)"
`

// createSunstoneTemplate creates the VM template with ID 0, its image, and a network with steady traffic.
func (s *site) createSunstoneTemplate() {
	s.root("ip link add %s up type bridge", bridge)
	s.root("ip address add %s dev %s", bridgeAddress, bridge)
	s.sendBroadcasts()
	s.createNetwork()
	s.image("web", s.file("/var/tmp/web.img", string(guest.Disk())+string(make([]byte, 4<<20))), "--prefix hd")
	require.Zero(s, s.creates("onetemplate create %s", s.file("web.txt", "NAME = web\nDISK = [ IMAGE = web ]\n"+sunstoneHardware)))
}

// sendBroadcasts sends ten packets per second on the bridge until the test ends.
func (s *site) sendBroadcasts() {
	sender, err := new(net.Dialer).DialContext(s.Context(), "udp", bridgeBroadcast)
	require.NoError(s, err)
	ctx, ended := s.whole.Context(), make(chan error, 1)
	go func() {
		var err error
		for ; err == nil && ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			_, err = sender.Write(make([]byte, 1400))
		}
		ended <- errors.Join(err, sender.Close())
	}()
	s.whole.Cleanup(func() { assert.NoError(s.whole, <-ended) })
}

// sunstone is a tab that shows Sunstone.
type sunstone struct{ *tab }

// byCy returns the XPath of the element with a data-cy attribute, which Sunstone provides for tests.
func byCy(name string) string { return fmt.Sprintf(`//*[@data-cy=%q]`, name) }

// byButtonText returns the XPath of the button with a text.
func byButtonText(text string) string { return fmt.Sprintf(`//button[normalize-space()=%q]`, text) }

// The menus in the details of a VM.
var (
	consoleMenu = byButtonText("Console")
	actionsMenu = byButtonText("VM actions")
	stateMenu   = byButtonText("VM state")
	deleteMenu  = `//*[contains(@class, "menu-button-container")]//*[@aria-label="Delete"]`
)

// enabledOptions selects the labels of the enabled options of the open menu.
const enabledOptions = `//*[contains(@class, "menu-button-option-label")][not(parent::*[contains(@class, "disabled")])]`

const sunstonePath = "/fireedge/sunstone"

// openPage switches to a page of Sunstone as the browser's history buttons do. Loading Sunstone again takes much longer.
func (ui sunstone) openPage(path string) {
	ui.Helper()
	ui.callScript(`path => { history.pushState({}, '', path); dispatchEvent(new PopStateEvent('popstate', {state: {}})) }`, sunstonePath+path, nil)
}

// submitForm clicks through the remaining steps of a form, submits the form, and waits until Sunstone has closed it.
func (ui sunstone) submitForm() {
	ui.Helper()
	ui.clickUntil(byButtonText("Finish"), byButtonText("Next"))
	ui.click(byButtonText("Finish"))
	ui.await("Sunstone accepts the form", pageTime, func() bool { return len(ui.readTexts(byCy("stepper-next-button"))) == 0 })
}

// logIn logs in as oneadmin and waits for the dashboard.
func (ui sunstone) logIn() {
	ui.runActions(chromedp.Navigate("http://" + fireEdgeAddress + sunstonePath))
	ui.fill(byCy("login-user"), "oneadmin")
	ui.fill(byCy("login-token"), "opennebula")
	ui.click(byCy("login-button"))
	ui.awaitElement(`//*[contains(@class, "dashboard-chart-card")]`)
	// Depending on the timing of its layout, Sunstone moves some menus into an overflow menu although they would fit.
	ui.callScript(`rule => { document.head.appendChild(document.createElement('style')).textContent = rule }`,
		":has(> .compact-toolbar) { min-width: 900px !important }", nil)
}

// instantiateTemplate creates the first VM from template 0 with the form's defaults, and returns the VM's ID.
func (ui sunstone) instantiateTemplate() int {
	ui.openPage("/vm-template")
	ui.clickUntil(byCy("stepper-next-button"), byCy("template-0"), byCy("action-instantiate_dialog"))
	ui.submitForm()
	vms, err := ui.oned.VMs(ui.Context())
	require.NoError(ui, err)
	require.Len(ui, vms, 1)
	return vms[0].ID
}

// checkImageForm creates an image for tar mode as docs/datastore.md describes, and checks the image in oned.
func (ui sunstone) checkImageForm() {
	const id, archive, key = 1, "/var/tmp/root.tgz", `//input[@placeholder="Key"]`
	ui.admin("tar -czf %s -C /etc hostname hosts", archive)
	ui.openPage("/image/create")
	ui.fill(byCy("general-NAME"), "root")
	ui.fill(byCy("general-PATH"), archive)
	ui.click(byButtonText("Next"))
	ui.clickUntil(`//tr[@class="selected"]`, `//td//*[normalize-space(text())="images"]`)
	ui.clickUntil(key, byButtonText("Next"))
	for name, value := range map[string]string{"MODE": "TGZ", "FSTYPE": "ext3", "SIZE": "2G"} {
		ui.fill(key, name)
		ui.fill(`//input[@placeholder="Value"]`, value)
		ui.click(`//input[@placeholder="Value"]/following::button[1]`)
		ui.awaitElement(fmt.Sprintf(`//td//span[text()=%q]`, value))
	}
	ui.submitForm()
	ui.ready(id)
	image, err := ui.oned.Image(ui.Context(), id)
	require.NoError(ui, err)
	assert.Equal(ui, "TGZ", image.Template["MODE"])
	assert.Equal(ui, "ext3", image.Template["FSTYPE"])
	assert.EqualValues(ui, 2048, image.Size)
}

// openVM refreshes the list of VMs and opens the details of a VM.
func (ui sunstone) openVM(v *vm) {
	ui.Helper()
	record, err := ui.oned.VM(ui.Context(), v.id)
	require.NoError(ui, err)
	ui.openPage("/vm")
	const refresh = `//input[starts-with(@placeholder, "Search Virtual Machines")]/preceding::button[1]`
	ui.clickUntil(refresh+"[not("+byCy("tab-info")+")]", `//*[@role="button"][@aria-label="Close"]`)
	ui.click(refresh)
	ui.clickUntil(byCy("tab-info"), fmt.Sprintf(`//*[contains(@class, "card-slot")]//*[normalize-space(text())=%q]`, record.Name))
}

// runAction selects an action in a menu of the VM's details, and confirms the action.
func (ui sunstone) runAction(v *vm, menu, action string) {
	ui.Helper()
	ui.openVM(v)
	ui.clickUntil(byCy("dg-accept-button"), menu, fmt.Sprintf(`%s[text()=%q]`, enabledOptions, action))
	ui.click(byCy("dg-accept-button"))
}

// compareWithStockVM starts a VM under OpenNebula's own drivers, and checks that Sunstone offers the same actions and
// template fields for both VMs.
func (ui sunstone) compareWithStockVM(v *vm) {
	stock := &vm{site: ui.site}
	stock.id = ui.creates("onevm create --hold %s", ui.file("stock.txt", `NAME = stock
DISK = [ TYPE = "fs", FORMAT = "raw", SIZE = 8, DEV_PREFIX = "vd" ]
`+strings.Replace(sunstoneHardware, "127.0.0.1", "127.0.0.2", 1))) // FireEdge's SSH tunnel has the VM's VNC port on 127.0.0.1.
	ui.admin("onevm deploy stock %s system", frontEnd)

	actions, fields := ui.readActionsAndFields(v)
	ui.Logf("actions: %q\nfields: %q", actions, fields)
	assert.Subset(ui, actions, []string{"VNC", "Poweroff", "Terminate"})
	assert.Subset(ui, fields, []string{"io-video-VIDEO-TYPE"}, "Sunstone hides this field under an unknown VM_MAD")

	stock.is("RUNNING")
	require.NoFileExists(ui, stock.directory()+"/domain.xml", "the stock driver runs the VM")
	stockActions, stockFields := ui.readActionsAndFields(stock)
	assert.Equal(ui, stockActions, actions)
	assert.Equal(ui, stockFields, fields)

	ui.admin("onevm terminate --hard stock")
	stock.is("DONE")
}

// readActionsAndFields returns the enabled options of a VM's menus, and the fields of the form "Update configuration".
// That form has the only fields that Sunstone 7.4 restricts to named VM_MADs.
func (ui sunstone) readActionsAndFields(v *vm) (actions, fields []string) {
	ui.openVM(v)
	for _, menu := range []string{consoleMenu, actionsMenu, stateMenu, deleteMenu} {
		ui.await("the menu has an enabled option: "+menu, pageTime, func() bool {
			ui.tryClick(menu)
			options := ui.readTexts(enabledOptions)
			actions = append(actions, options...)
			return len(options) > 0
		})
		ui.clickUntil(menu, `//*[contains(@class, "MuiPopover-root")]/*[contains(@class, "MuiBackdrop-root")]`)
	}
	ui.clickUntil(byCy("dg-cancel-button"), byCy("tab-configuration"), byButtonText("Update configuration"))
	for _, section := range [][2]string{{"OS & CPU", "booting"}, {"Input / Output", "input_output"}} {
		inputs := byCy("tab-content-"+section[1]) + `//*[self::input or self::textarea]`
		ui.clickUntil(inputs, byButtonText(section[0]))
		fields = append(fields, ui.readTexts(inputs+"/@data-cy")...)
	}
	ui.click(byCy("dg-cancel-button"))
	return actions, fields
}

// textPixelsScript counts the pixels of a shade of grey on all canvases of the page.
const textPixelsScript = `grey => [...document.querySelectorAll('canvas')].filter(c => c.width && c.height).reduce((count, c) => {
	const rgba = c.getContext('2d').getImageData(0, 0, c.width, c.height).data
	for (let i = 0; i < rgba.length; i += 4) count += [0, 1, 2].every(j => Math.abs(rgba[i + j] - grey) < 8)
	return count
}, 0)`

// checkConsole opens the VNC console of a VM. It checks that the console shows the text that the BIOS has printed, and
// that the console's Ctrl-Alt-Del reboots the guest.
func (ui sunstone) checkConsole(v *vm) {
	const vgaGrey = 0xaa
	ui.openVM(v)
	console := ui.openTab(func() {
		ui.await("the menu offers VNC", pageTime, func() bool {
			ui.tryClick(consoleMenu)
			return ui.tryClick(byCy(fmt.Sprintf("%d-vnc", v.id)))
		})
	})
	ui.await("the console is connected", 3*pageTime, func() bool {
		tags := console.readTexts(`//*[@class="tag-title"]`)
		// FireEdge gives its SSH tunnel one second to start, which is not always enough on a busy machine.
		if slices.Contains(tags, "Client error") || slices.Contains(tags, "Tunnel error") || slices.Contains(tags, "Disconnected") {
			ui.Log("the console has failed to connect, and is loaded again")
			console.runActions(chromedp.Reload())
		}
		return slices.Contains(tags, "Connected")
	})
	ui.await("the console shows text", pageTime, func() bool {
		var pixels int
		console.callScript(textPixelsScript, vgaGrey, &pixels)
		return pixels > 500
	})
	console.click(`//*[contains(@data-cy, "-ctrl-alt-del-button")]`)
	v.awaitNativeBoots(v.last.Boots + 1)
	console.runActions(chromedp.Navigate("about:blank"))
	ui.runActions(page.BringToFront())
}

// graphScript returns the values of the first series of the graph with a title. A graph is a canvas, so the values are
// read from the React properties of the component that draws the canvas.
const graphScript = `title => [...document.querySelectorAll('.uplot')].flatMap(plot => {
	let series
	for (let fiber = Object.entries(plot.parentElement).find(([key]) => key.startsWith('__reactFiber'))[1]; fiber; fiber = fiber.return) {
		const props = fiber.memoizedProps
		if (props?.options?.series) series ??= props.data[1]
		if (props?.name === title) return series.map(parseFloat).filter(Number.isFinite)
	}
	return []
})`

var positiveDownload = regexp.MustCompile(`<NETRX_BW>(<!\[CDATA\[)?[0.]*[1-9]`)

// checkGraphs checks that each graph of a VM has values, and positive values where the guest has a load. The VM must be
// the only one, because the dashboard plots all VMs.
func (ui sunstone) checkGraphs(v *vm) {
	ui.await("oned has the VM's download speed", 3*time.Minute, func() bool {
		return positiveDownload.MatchString(ui.admin("onevm show --xml %d", v.id))
	})
	check := func(title string, positive bool) {
		ui.Helper()
		var values []float64
		ui.await("the graph has values: "+title, pageTime, func() bool {
			ui.callScript(graphScript, title, &values)
			return len(values) > 0
		})
		ui.Logf("%s: %v", title, values)
		if positive {
			assert.Positive(ui, slices.Max(values), title)
		}
	}
	ui.openPage("/dashboard")
	check("CPU", true)
	check("Memory", true)
	ui.openVM(v)
	ui.clickUntil(byCy("tab-content-storage"), byCy("tab-storage"))
	check("Disk read bytes", false)
	check("Disk read IOPS", false)
	check("Disk write bytes", true)
	check("Disk write IOPS", true)
	ui.clickUntil(byCy("tab-content-network"), byCy("tab-network"))
	check("Net download speed", true)
	check("Net upload speed", false)
}
