// Records the compatibility fixtures of a release from its built checkout.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { Command } from 'commander'
import { buildSync } from 'esbuild'
import { within } from '../support/time.ts'
import { load, type Sdk, withBroker } from './checkout.ts'
import { FIXTURES, fileWith, pack, tempDir } from './fixtures.ts'
import { POLICY, STORED, write } from './records.ts'
import { surfaceOf } from './surface.ts'

const CLIENT_ENTRY = `
export * from './index.js'
export { readResponse, requestFrame } from './wire/native/header.js'
export { fetch } from './wire/native/fetch.js'
export { hello } from './wire/native/hello.js'
export { resumeSearch } from './wire/native/resume-search.js'
`

/** The restart seals the first segments. The kill leaves the last writes in the WAL only. */
async function writeDataDir(root: string): Promise<string> {
  const { EastGuard } = await load<Sdk>(root, 'build/src/index.js')
  const dir = tempDir()
  await withBroker(root, dir, 'SIGTERM', async (seeds) => {
    await using client = new EastGuard({ seeds })
    const admin = client.admin()
    await admin.createTopic('sealed', { policy: { ...POLICY, segmentEntries: 16 } })
    for (const name of ['open', 'empty', 'deleted'])
      await admin.createTopic(name, { policy: POLICY })
    await write(client, 'sealed', 0, STORED.sealed)
    // Enough journal records for the topic's shard to write a metadata snapshot.
    for (let i = 0; i < 6900; i++)
      await admin.alterTopic('sealed', { maxMessageBytes: 900_000 + (i % 2) })
    await write(client, 'deleted', 0, 2)
  })
  await withBroker(root, dir, 'SIGKILL', async (seeds) => {
    await using client = new EastGuard({ seeds })
    const admin = client.admin()
    await admin.deleteTopic('deleted')
    await admin.alterTopic('open', { maxMessageBytes: 500_000 })
    await admin.createTopic('wal-only', { policy: POLICY })
    await write(client, 'open', 0, 10)
    await within(
      30_000,
      'a flush',
      async () => fileWith(dir, 'topics', 'open record 0') !== undefined,
    )
    await write(client, 'open', 10, STORED.open)
    await write(client, 'wal-only', 0, STORED['wal-only'])
  })
  return dir
}

function bundleClient(root: string): string {
  const dir = tempDir()
  buildSync({
    stdin: { contents: CLIENT_ENTRY, resolveDir: join(root, 'build/src') },
    absWorkingDir: root,
    outfile: join(dir, 'client.mjs'),
    bundle: true,
    format: 'esm',
    platform: 'node',
    packages: 'external',
  })
  return dir
}

const { args } = new Command('node build/test/compat/main.js')
  .argument('<checkout>', 'a built checkout of the release')
  .parse()
const checkout = resolve(...args)
const manifest = readFileSync(join(checkout, 'package.json'), 'utf8')
const { version } = JSON.parse(manifest) as { version: string }
const target = join(FIXTURES, version)
// Fails if the folder exists: the fixtures of a release are never overwritten.
mkdirSync(target)
writeFileSync(join(target, 'data-dir.json.gz'), pack(await writeDataDir(checkout)))
writeFileSync(join(target, 'client.json.gz'), pack(bundleClient(checkout)))
writeFileSync(join(target, 'surface.txt'), `${(await surfaceOf(checkout, version)).join('\n')}\n`)
console.log(`Wrote ${target}`)
