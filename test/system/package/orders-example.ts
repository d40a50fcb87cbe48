// Follows the README of examples/orders in a copy, and runs its bundle where nothing is installed.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, cpSync } from 'node:fs'
import { join } from 'node:path'
import { EastGuard } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { Project } from './project.ts'

/** `install` holds npm's arguments that add the package. */
export async function checkOrdersExample(install: readonly string[]): Promise<void> {
  using copy = new Project()
  cpSync('examples/orders', copy.dir, { recursive: true })
  await copy.run('npm', ...install)
  assert.match(await copy.run('npm', 'test'), / pass 5\n/)
  await copy.run('npm', 'run', 'bundle')
  using alone = new Project()
  copyFileSync(join(copy.dir, 'build/orders.cjs'), join(alone.dir, 'orders.cjs'))

  await using broker = await startBroker()
  await using client = new EastGuard({ seeds: [broker.address] })
  const service = spawn(process.execPath, ['orders.cjs'], {
    cwd: alone.dir,
    env: { SEEDS: broker.address, PORT: '0', PRINT_SPANS: 'true' },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const closed = once(service, 'close')
  let output = ''
  service.stdout.setEncoding('utf8').on('data', (text: string) => (output += text))
  try {
    await Promise.race([once(service.stdout, 'data'), closed])
    const url = /^listening on (\S+)/.exec(output)?.[1] ?? assert.fail(output)
    const body = JSON.stringify({ id: '1', customer: 'customer-1', merchant: 'shop', cents: 250 })
    assert.equal((await fetch(`${url}/orders`, { method: 'POST', body })).status, 202)
    const credits = client.consumer({ topic: 'shop.credits', signal: AbortSignal.timeout(60_000) })
    const { value: credit } = await credits[Symbol.asyncIterator]().next()
    assert.equal(String(credit?.value), '{"order":"1","cents":250}')
    assert.equal((await fetch(`${url}/healthz`)).status, 200)
  } finally {
    service.kill('SIGTERM')
  }
  assert.deepEqual(await closed, [0, null])
  assert.match(output, /'transaction'[^]*'process shop.orders'[^]*\nstopped\n$/)
}
