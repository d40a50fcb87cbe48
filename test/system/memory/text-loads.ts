// The largest requests of every HTTP route and Walrus command.

import assert from 'node:assert/strict'
import { utf8 } from '../../../src/base/bytes.ts'
import { ROUTES } from '../../../src/listeners/http/routes.ts'
import { WALRUS_COSTS } from '../../../src/listeners/walrus/costs.ts'
import { encodeFrames, REQUEST_BYTES_MAX } from '../../../src/model/walrus-frame.ts'
import type { Load } from './flood.ts'

/** Padded, so that the head is large too. */
function http(name: string, line: string, body: () => string = () => ''): Load {
  const requests = (): Uint8Array => {
    const text = body()
    const padding = `x-padding: ${'x'.repeat(8000)}`
    const head = `${line} HTTP/1.1\r\nhost: localhost\r\n${padding}\r\ncontent-type: application/json`
    return utf8(`${head}\r\ncontent-length: ${Buffer.byteLength(text)}\r\n\r\n${text}`)
  }
  return { name, listener: 'http', requests }
}

const LATER = { delayMs: '1d', scheduleId: 'replaced' }

const BODIES: Record<string, Record<string, () => unknown>> = {
  produce: {
    'large values': () => ({ records: Array(5).fill({ value: 'x'.repeat(800_000) }) }),
    documents: () => ({ records: Array(1000).fill({ value: Array(290).fill('x'.repeat(10)) }) }),
    headers: () => ({
      records: Array(1000).fill({ value: '', headers: Array(64).fill({ key: 'k', value: '' }) }),
    }),
  },
  schedule: {
    'large values': () => ({ records: Array(5).fill({ value: 'x'.repeat(800_000), ...LATER }) }),
    'small batches': () => ({ records: Array(240).fill({ value: 'x'.repeat(17_000), ...LATER }) }),
    recurring: () => ({
      records: Array.from({ length: 1000 }, (_, i) => ({
        value: '',
        cron: `${i % 60} ${i % 23} 1 1 *`,
        scheduleId: 'yearly',
      })),
    }),
  },
  cancelSchedules: { 'long ids': () => ({ scheduleIds: Array(1000).fill('\0'.repeat(512)) }) },
  resetOffsets: { 'dry run': () => ({ topic: 'wide', to: 'latest', dryRun: true }) },
}

/** The topics to use with a route. Deleting one would spoil the other loads. */
const NAMES: Record<string, readonly string[]> = {
  produce: ['sink'],
  schedule: ['sink'],
  cancelSchedules: ['sink'],
  describeSchedules: ['full'],
  listSchedules: ['full'],
  read: ['full', 'bomb', 'headers'],
  tail: ['full', 'bomb', 'headers'],
  search: ['full', 'bomb', 'headers'],
  describeTopic: ['wide'],
  listPartitions: ['wide'],
  listBrokerRanges: ['1'],
  describeProgress: ['group'],
  describeGroup: ['group'],
}

const QUERIES: Record<string, string> = {
  read: '?from=earliest&limit=10000',
  tail: '?from=earliest&limit=10000',
  describeSchedules: '?upcoming=1000',
  listSchedules: '?limit=1000',
}

export function httpLoads(): Load[] {
  const routes = ROUTES.flatMap(({ id, method, path, body, cost }) => {
    assert.ok(cost.itemBytes > 0, `the route ${id} has no cost`)
    const query = QUERIES[id] ?? ''
    return (NAMES[id] ?? ['none']).flatMap((name) => {
      const line = `${method} ${path.replace(':name', name)}${query}`
      if (body === undefined) return [http(`${id}, ${name}`, line)]
      const bodies = {
        'empty objects': () => Array.from({ length: 149_000 }, () => ({})),
        ...BODIES[id],
      }
      return Object.entries(bodies).map(([variant, value]) =>
        http(`${id}, ${variant}`, line, () => JSON.stringify(value())),
      )
    })
  })
  const fixed = ['/main.js', '/metrics', '/healthz', '/v1/openapi.json'].flatMap((path): Load[] => [
    http(path, `GET ${path}`),
    {
      name: `${path}, short`,
      listener: 'http',
      requests: () => utf8(`GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`),
    },
  ])
  return [...routes, ...fixed]
}

const WALRUS: Record<keyof typeof WALRUS_COSTS, readonly string[]> = {
  REGISTER: ['REGISTER sink', 'REGISTER '.padEnd(REQUEST_BYTES_MAX, 'x')],
  PUT: ['PUT sink x', 'PUT sink '.padEnd(REQUEST_BYTES_MAX, 'x')],
  GET: ['GET bomb', 'GET headers', 'GET sink'],
  STATE: ['STATE sink'],
  METRICS: ['METRICS'],
}

export function walrusLoads(): Load[] {
  return [...Object.values(WALRUS).flat(), ''].map((request) => ({
    name: `${request.slice(0, 12)} of ${request.length} bytes`,
    listener: 'walrus',
    requests: () => encodeFrames([utf8(request)]),
  }))
}
