// The HTTP API over real sockets.

import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { EastGuard } from '../../../../src/index.ts'
import { ROUTES } from '../../../../src/listeners/http/routes.ts'
import { startBroker } from '../../../../src/testing.ts'

test('the API and the console are off by default', async () => {
  await using broker = await startBroker()
  const base = `http://127.0.0.1:${broker.httpPort}`
  for (const path of ['/', '/main.js', '/v1/topics'])
    assert.equal((await fetch(base + path)).status, 404)
  assert.equal((await fetch(`${base}/healthz`, { method: 'POST' })).status, 405)
})

test('a broker with http_api enabled [long]', async (t) => {
  await using broker = await startBroker({ config: { http_api: true } })
  const base = `http://127.0.0.1:${broker.httpPort}`
  await using client = new EastGuard({ seeds: [broker.address] })
  await client.admin().createTopic('t', { policy: { partitions: 1 } })

  await t.test('the console has a content security policy, and probes still work', async () => {
    const page = await fetch(base)
    assert.match(page.headers.get('content-security-policy') ?? '', /default-src 'self'/)
    assert.match(await page.text(), /<title>EastGuard/)
    assert.equal(await (await fetch(`${base}/readyz`)).text(), 'ready\n')
  })

  await t.test("an idle connection outlasts a load balancer's idle time of 600 s", async () => {
    const { headers } = await fetch(`${base}/healthz`)
    assert.ok(Number(/timeout=(\d+)/.exec(headers.get('keep-alive') ?? '')?.[1]) > 600)
  })

  await t.test('the OpenAPI document describes every route', async () => {
    const text = await (await fetch(`${base}/v1/openapi.json`)).text()
    for (const { id } of ROUTES) assert.ok(text.includes(`"operationId":"${id}"`), id)
    assert.match(text, /"name":"waitMs","in":"query","schema":\{[^}]*"maximum":30000/)
    assert.match(
      text,
      /"name":"waitMs".{0,150}"type":"integer".{0,50}"type":"string".{0,100}"default":0/,
    )
    assert.match(
      text,
      /"headers":.{0,200}"type":"array","items":.{0,300}"required":\["key","value"\].{0,100}"type":"object"/,
    )
    assert.match(text, /"maxItems":1000/)
    assert.match(text, /tokens\/\{id\}.*"name":"id","in":"path"/)
  })

  await t.test('an oversized body is refused, with or without a length', async () => {
    const large = Buffer.alloc(4 * 2 ** 20 + 1)
    const headers = { 'content-type': 'application/json' }
    for (const body of [large, Readable.from([large])]) {
      const response = await fetch(`${base}/v1/topics`, {
        method: 'POST',
        headers,
        body,
        duplex: 'half',
      })
      assert.equal(response.status, 413)
    }
  })

  await t.test(
    'a tail streams compressed records, after many tails have disconnected',
    async () => {
      const url = `${base}/v1/topics/t/tail`
      for (let i = 0; i < 65; i++) await (await fetch(url)).body?.cancel()
      const { body } = await fetch(url)
      await client.producer({ codec: 'gzip' }).send({ topic: 't', value: `${'x'.repeat(5000)}end` })
      let text = ''
      for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
        text += chunk
        if (text.includes('xend')) break
      }
      assert.match(text, /^id: .*\ndata: .*"value":"x{5000}end/m)
    },
  )
})
