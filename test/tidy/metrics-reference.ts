// The tables of docs/reference/metrics.md, from a scrape of a broker with every optional feature.

import assert from 'node:assert/strict'
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { startBroker } from '../../src/testing.ts'
import { issue, writeCertificate } from '../support/certificates.ts'
import { tempDir } from '../support/temp-dir.ts'

/** The names in each table, in the order of the page. The table on health has all the others. */
const TABLES: readonly (RegExp | undefined)[] = [
  /^(topic_|group_|request_|delivery_|produce|wal_sync|event_loop|hot_|transactions_)/,
  undefined,
  /^(client_|tls_|oidc_|(listener|native|kafka|walrus)_connections)/,
  /^(coordinator_|range_|segment_|sealed_|move_|topics|ranges_(under_care|waiting))/,
  /^(members_|peer_|data_|cluster_key)/,
  /^background_/,
  /^scrub_/,
  /^object_store_/,
]

/** A new broker has no topics, groups or drains, so a scrape does not show these labels. */
const LABEL_BY_PREFIX = { topic_: 'topic', group_: 'group', drain_: 'broker' }

export async function metricsTables(): Promise<string[]> {
  const text = await scrape()
  const missing = namesInSource().filter((name) => !text.includes(`# HELP ${name} `))
  assert.deepEqual(missing, [], 'turn on the feature that exports these metrics in scrape()')
  const metrics = Array.from(
    text.matchAll(/^# HELP eastguard_(\w+) (.*)\n# TYPE \w+ (\w+)/gm),
    ([, name = '', help, type]) => ({
      table: TABLES.find((pattern) => pattern?.test(name)),
      row: `| \`${name}\` | ${type} | ${labelsOf(name, text)} | ${help} |\n`,
    }),
  )
  return TABLES.map((pattern) => {
    const rows = metrics.filter(({ table }) => table === pattern).map(({ row }) => row)
    return `| metric | type | labels | meaning |\n|---|---|---|---|\n${rows.sort().join('')}`
  })
}

function labelsOf(name: string, text: string): string {
  const series = new RegExp(`^eastguard_${name}(_count)?\\{.*`, 'm').exec(text)?.[0]
  const labels =
    series?.match(/\w+(?==")/g) ??
    Object.entries(LABEL_BY_PREFIX).flatMap(([prefix, label]) =>
      name.startsWith(prefix) ? [label] : [],
    )
  return labels.map((label) => `\`${label}\``).join(', ')
}

/** The metrics that the source registers under a literal name. */
function namesInSource(): string[] {
  const registered = /(?:(?:counter|gauge|histogram)\(|name:)\s*'(eastguard_\w+)'/g
  return readdirSync('src', { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .flatMap((file) => [...readFileSync(join('src', file), 'utf8').matchAll(registered)])
    .map(([, name = '']) => name)
}

async function scrape(): Promise<string> {
  const dir = tempDir('metrics')
  const file = (name: string, text: string): string => {
    writeFileSync(join(dir, name), text, { mode: 0o600 })
    return join(dir, name)
  }
  const issuer = await issue({ name: 'test CA' })
  const { publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  for (const name of ['wal', 'store']) mkdirSync(join(dir, name))
  await using broker = await startBroker({
    kafka: true,
    config: {
      ...writeCertificate(dir, await issue({ name: 'broker', issuer, hosts: ['127.0.0.1'] })),
      http_tls: 'off',
      walrus_port: 0,
      listeners: [{ name: 'second', protocol: 'native', port: 0 }],
      wal_dir: join(dir, 'wal'),
      object_store_url: pathToFileURL(join(dir, 'store')).href,
      cluster_key: randomBytes(32).toString('base64'),
      auth: 'optional',
      admin_password_file: file('password', randomBytes(16).toString('hex')),
      oidc_issuer: 'https://127.0.0.1',
      oidc_audience: 'eastguard',
      oidc_jwks_file: file('keys', JSON.stringify({ keys: [publicKey.export({ format: 'jwk' })] })),
    },
  })
  const response = await fetch(`http://${broker.host}:${broker.httpPort}/metrics`)
  return await response.text()
}
