// Where the keyboard focus is when a page appears.

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { Scene } from './scene.ts'

export async function focusSteps(t: TestContext, { ui }: Scene): Promise<void> {
  const { page } = ui
  const focusOn = async (title: string): Promise<string> => {
    // A page sets the title and the focus together.
    await page.waitForFunction(
      (expected) => Reflect.get(globalThis, 'document').title === expected,
      `${title} · EastGuard`,
    )
    return page.evaluate("document.activeElement.tagName + ' ' + document.activeElement.innerText")
  }

  await t.test("a page's heading takes the focus after loading and after a link", async () => {
    await page.reload()
    assert.equal(await focusOn('Topics'), 'H1 Topics')
    await ui.follow('Brokers')
    assert.equal(await focusOn('Brokers'), 'H1 Brokers')
    await page.goBack()
    assert.equal(await focusOn('Topics'), 'H1 Topics')
  })

  await t.test('the focus stays where the user moves it while the page loads', async () => {
    let answer = (): void => assert.fail()
    const answered = new Promise<void>((resolve) => {
      answer = resolve
    })
    await page.route('**/v1/whoami', (route) => answered.then(() => route.continue()))
    await page.reload()
    await page.getByRole('link', { name: 'Groups' }).focus()
    answer()
    const focus = await focusOn('Topics')
    await page.unrouteAll({ behavior: 'wait' })
    assert.equal(focus, 'A Groups')
  })
}
