// Drives the console in the Chromium found on the PATH.

import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { TestContext } from 'node:test'
import { chromium, type Locator, type Page } from 'playwright-core'

const executablePath = (process.env['PATH'] ?? '')
  .split(delimiter)
  .flatMap((dir) => ['chromium', 'chromium-browser'].map((name) => join(dir, name)))
  .find((path) => existsSync(path))

const WIDE = { width: 1280, height: 760 }
const NARROW = { width: 390, height: 844 }

export const NEEDS_CHROMIUM: { skip: string | false } = {
  skip: executablePath === undefined && 'chromium is not on the PATH',
}

/** The test fails on a script error or a violation of the content security policy. */
export async function openPage(t: TestContext): Promise<Page> {
  const browser = await chromium.launch({
    executablePath: executablePath ?? assert.fail('chromium is not on the PATH'),
    args: [
      '--disable-gpu',
      '--disable-quic',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-sync',
      '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
    ],
  })
  const errors: string[] = []
  t.after(async () => {
    await browser.close()
    assert.deepEqual(errors, [])
  })
  const page = await browser.newPage({
    viewport: WIDE,
    locale: 'en-US',
    ignoreHTTPSErrors: true,
    permissions: ['clipboard-read', 'clipboard-write'],
  })
  page.setDefaultTimeout(60_000)
  page.on('pageerror', (error) => errors.push(error.stack ?? error.message))
  page.on('console', (message) => {
    if (message.text().includes('Content Security Policy')) errors.push(message.text())
  })
  return page
}

/** Runs in the page. Names the cells and controls that reach past the right edge. */
const OUT_OF_SIGHT = `[...document.querySelectorAll('td, button, input, select, nav a')]
  .filter((each) => each.getBoundingClientRect().right > innerWidth)
  .map((each) => each.outerHTML.slice(0, 100))`

/** Runs in the page. Charts follow a resize through an observer, which runs late in the next frame. */
const NEXT_FRAME = 'new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))'

/** Operates the console with the keyboard. */
export class Operator {
  readonly page: Page

  constructor(page: Page) {
    this.page = page
  }

  see(text: string | RegExp): Promise<void> {
    return this.page.getByText(text).first().waitFor()
  }

  stat(text: string): Promise<void> {
    return this.page.locator('.stats > div', { hasText: new RegExp(`^${text}$`) }).waitFor()
  }

  /** A row whose cells start with these texts, separated by spaces. */
  row(cells: string): Promise<void> {
    return this.page
      .getByRole('row', { name: new RegExp(`^${cells}`) })
      .first()
      .waitFor()
  }

  get dialog(): Locator {
    return this.page.locator('dialog')
  }

  /** Prefers the button in an open dialog. */
  press(name: string): Promise<void> {
    return this.page.getByRole('button', { name, exact: true }).last().press('Enter')
  }

  follow(name: string): Promise<void> {
    return this.page.getByRole('link', { name, exact: true }).first().press('Enter')
  }

  async open(hash: string): Promise<void> {
    await this.page.goto(new URL(`#/${hash}`, this.page.url()).href)
  }

  /** Presses a button and returns the text that it copies. */
  async copied(button: Locator): Promise<string> {
    await this.page.evaluate("navigator.clipboard.writeText('')")
    await button.press('Enter')
    for (let i = 0; i < 600; i++) {
      const text = await this.page.evaluate<string>('navigator.clipboard.readText()')
      if (text !== '') return text
      await this.page.waitForTimeout(50)
    }
    assert.fail('nothing was copied')
  }

  /** Opens a dialog, fills in its fields by name, and goes to the review. */
  async review(
    action: string,
    fields: Record<string, string | true> = {},
    picture?: string,
  ): Promise<void> {
    await this.press(action)
    for (const [name, value] of Object.entries(fields)) {
      const field = this.dialog.locator(`[name=${name}]`)
      if (value === true) await field.check()
      else if (await field.evaluate((each) => each.tagName === 'SELECT'))
        await field.selectOption(value)
      else await field.fill(value)
    }
    if (picture !== undefined) await this.screenshot(picture)
    await this.press('Review')
  }

  /** Confirms the review, and waits for the result. */
  async confirm(button: string, result: string | RegExp, typed?: string): Promise<void> {
    if (typed !== undefined) await this.dialog.getByLabel('to confirm').fill(typed)
    await this.dialog.getByRole('button', { name: button, exact: true }).press('Enter')
    await this.see(result)
  }

  /** The action's dialog gives the reason and offers no way to go on. */
  async isBlocked(action: string, reason: RegExp, picture?: string): Promise<void> {
    await this.press(action)
    await this.dialog.getByText(reason).waitFor()
    assert.deepEqual(await this.dialog.locator('button, input').allTextContents(), ['Close'])
    if (picture !== undefined) await this.screenshot(picture)
    await this.close()
  }

  async close(): Promise<void> {
    await this.page.keyboard.press('Escape')
    await this.dialog.waitFor({ state: 'detached' })
  }

  /**
   * Checks that everything is in sight at 390 px. If SCREENSHOTS names a directory, saves pictures
   * there in both themes and at that width.
   */
  async screenshot(name: string): Promise<void> {
    const { page } = this
    const dir = process.env['SCREENSHOTS']
    const fullPage = dir !== undefined && (await this.dialog.count()) === 0
    const save = async (variant: string, colorScheme: 'light' | 'dark'): Promise<void> => {
      if (dir === undefined) return
      await page.emulateMedia({ colorScheme })
      await page.screenshot({
        path: join(dir, `${name}-${variant}.png`),
        caret: 'initial',
        fullPage,
      })
    }
    await save('light', 'light')
    await save('dark', 'dark')
    await page.setViewportSize(NARROW)
    await page.evaluate(NEXT_FRAME)
    await save('narrow', 'light')
    assert.deepEqual(await page.evaluate(OUT_OF_SIGHT), [], name)
    await page.setViewportSize(WIDE)
  }
}
