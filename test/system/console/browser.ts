// Drives the console in the Chromium found on the PATH.

import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { TestContext } from 'node:test'
import { chromium, type Page } from 'playwright-core'

const executablePath = (process.env['PATH'] ?? '')
  .split(delimiter)
  .flatMap((dir) => ['chromium', 'chromium-browser'].map((name) => join(dir, name)))
  .find((path) => existsSync(path))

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
    viewport: { width: 1280, height: 760 },
    locale: 'en-US',
    ignoreHTTPSErrors: true,
  })
  page.setDefaultTimeout(60_000)
  page.on('pageerror', (error) => errors.push(error.stack ?? error.message))
  page.on('console', (message) => {
    if (message.text().includes('Content Security Policy')) errors.push(message.text())
  })
  return page
}

/** Saves a picture if SCREENSHOTS names a directory. */
export async function screenshot(page: Page, name: string): Promise<void> {
  const dir = process.env['SCREENSHOTS']
  if (dir) await page.screenshot({ path: join(dir, `${name}.png`), caret: 'initial' })
}
