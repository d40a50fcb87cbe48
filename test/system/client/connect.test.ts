import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { EastGuard } from '../../../src/index.ts'
import { systemClock } from '../../../src/io/clock/system-clock.ts'
import { nodeStreams } from '../../../src/io/tcp/node-streams.ts'
import { freePort } from '../../support/broker-process.ts'
import { FakeBroker } from '../../support/client/fake-broker.ts'

test('20,000 compressed records with keys and headers round-trip over TCP', async () => {
  const address = { host: '127.0.0.1', port: await freePort() }
  const broker = new FakeBroker(systemClock(), address)
  broker.create('t', 4)
  await broker.start(nodeStreams)
  const client = new EastGuard({ seeds: [`127.0.0.1:${address.port}`] })
  const producer = client.producer({ codec: 'zstd' })
  const values = Array.from({ length: 20_000 }, (_, i) => `${i}`)
  const places = await producer.sendBatch(
    values.map((value) => ({ topic: 't', key: `k${value}`, value, headers: { n: value } })),
  )
  assert.equal(places.length, values.length)
  const seen = new Set<string>()
  for await (const record of client.consumer({ topic: 't', stopAtEnd: true })) {
    const value = Buffer.from(record.value ?? []).toString()
    assert.equal(Buffer.from(record.key ?? []).toString(), `k${value}`)
    assert.equal(Buffer.from(record.headers[0]?.value ?? []).toString(), value)
    assert.equal(places[Number(value)]?.offset, record.offset)
    seen.add(value)
  }
  assert.equal(seen.size, values.length)
  await client.close()
  await broker.stop()
})

test('a request to an unreachable broker keeps the process alive until the request fails', async () => {
  const index = pathToFileURL(join('build', 'src', 'index.js')).href
  const script = `
    import { EastGuard } from '${index}'
    const client = new EastGuard({ seeds: ['127.0.0.1:${await freePort()}'] })
    const error = await client.admin().listTopics({ timeoutMs: 400 }).catch((error) => error)
    console.log(error.code)
    await client.close()
  `
  const run = promisify(execFile)
  const { stdout } = await run(process.execPath, ['--input-type=module', '--eval', script])
  assert.equal(stdout.trim(), 'CONNECTION_FAILED')
})

test('the SDK works in an application that has replaced node:fs, as mock-fs does', async (t) => {
  const address = { host: '127.0.0.1', port: await freePort() }
  const broker = new FakeBroker(systemClock(), address)
  broker.create('t', 1)
  await broker.start(nodeStreams)
  t.after(() => broker.stop())
  for (const name of ['writeSync', 'writevSync'] as const) {
    const write = fs[name]
    t.mock.method(fs, name, (fd: number, ...rest: unknown[]) => {
      if (fd <= 2) return Reflect.apply(write, fs, [fd, ...rest])
      throw Object.assign(new Error('bad file descriptor'), { code: 'EBADF' })
    })
  }
  await using client = new EastGuard({ seeds: [`127.0.0.1:${address.port}`] })
  const producer = client.producer({ deliveryTimeoutMs: 10_000 })
  assert.equal((await producer.send({ topic: 't', value: 'v' })).offset, 0)
})
