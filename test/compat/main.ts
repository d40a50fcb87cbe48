// Records the compatibility fixtures of a release from its built checkout.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { Command } from 'commander'
import { buildSync } from 'esbuild'
import { freePort } from '../support/broker-process.ts'
import { within } from '../support/time.ts'
import { load, type Sdk, withBroker } from './checkout.ts'
import { FEATURES, writeFeatures } from './features.ts'
import { FIXTURES, fileWith, pack, tempDir } from './fixtures.ts'
import { FULL_STOP, writeFullStop } from './full-stop.ts'
import { LEVEL_2, writeLevel2 } from './level-2.ts'
import { LEVEL_3, writeLevel3 } from './level-3.ts'
import { LEVEL_4, writeLevel4 } from './level-4.ts'
import { forceSnapshots, kafkaAt } from './metadata-snapshots.ts'
import { POLICY, STORED, write } from './records.ts'
import { STRICKEN, writeStricken } from './stricken.ts'
import { surfaceOf } from './surface.ts'
import { THREE_BROKERS, writeThreeBrokers } from './three-brokers.ts'

const CLIENT_ENTRY = `
export * from './index.js'
export { readResponse, requestFrame } from './wire/native/header.js'
export { fetch } from './wire/native/fetch.js'
export { hello } from './wire/native/hello.js'
export { resumeSearch } from './wire/native/records.js'
`

const FORMATS_ENTRY = `
export { CAPABILITIES } from './broker/capabilities.js'
export { GROUPS_SECTION } from './core/group/group-table.js'
export { decodeCommand, encodeCommand } from './core/metadata/command-codec.js'
export { apply, emptyState } from './core/metadata/machine.js'
export { decodeSnapshot, encodeSnapshot } from './core/metadata/snapshot.js'
export { OFFSETS_SECTION } from './core/offsets/offset-store.js'
export { RangeState } from './core/producers/range-state.js'
export { SOURCES_SECTION } from './core/producers/source-positions.js'
export { POLICY_KEYS } from './model/topic/policy-keys.js'
`

/** The restart seals the first segments. The kill leaves the last writes in the WAL only. */
async function writeDataDir(root: string): Promise<string> {
  const { EastGuard } = await load<Sdk>(root, 'build/src/index.js')
  const dir = tempDir()
  const port = await freePort()
  await withBroker(
    root,
    dir,
    'SIGTERM',
    async (seeds) => {
      await using client = new EastGuard({ seeds })
      const admin = client.admin()
      await admin.createTopic('sealed', { policy: { ...POLICY, segmentEntries: 16 } })
      for (const name of ['open', 'empty', 'deleted'])
        await admin.createTopic(name, { policy: POLICY })
      await write(client, 'sealed', 0, STORED.sealed)
      await forceSnapshots(kafkaAt(port), dir)
      await write(client, 'deleted', 0, 2)
    },
    [`--kafka-port=${port}`],
  )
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

function bundle(root: string, contents: string, name: string): string {
  const dir = tempDir()
  buildSync({
    stdin: { contents, resolveDir: join(root, 'build/src') },
    absWorkingDir: root,
    outfile: join(dir, name),
    bundle: true,
    format: 'esm',
    platform: 'node',
    packages: 'external',
  })
  return dir
}

const { args } = new Command('node build/test/compat/main.js')
  .argument('<checkout>', 'a built checkout of the release')
  .argument('<version>', 'the name of the release, such as 0.1.0')
  .parse()
const [path = '', version = ''] = args
const checkout = resolve(path)
const target = join(FIXTURES, version)
// Fails if the folder exists: the fixtures of a release are never overwritten.
mkdirSync(target)
if (version < '0.5.0')
  writeFileSync(join(target, FULL_STOP), pack(await writeFullStop(checkout, version)))
// Later releases can name the directory of every topic.
if (version === '0.3.0') writeFileSync(join(target, STRICKEN), pack(await writeStricken(checkout)))
writeFileSync(join(target, THREE_BROKERS), pack(await writeThreeBrokers(checkout)))
writeFileSync(join(target, LEVEL_4), pack(await writeLevel4(checkout)))
writeFileSync(join(target, LEVEL_3), pack(await writeLevel3(checkout)))
writeFileSync(join(target, LEVEL_2), pack(await writeLevel2(checkout)))
writeFileSync(join(target, 'data-dir.json.gz'), pack(await writeDataDir(checkout)))
writeFileSync(join(target, 'client.json.gz'), pack(bundle(checkout, CLIENT_ENTRY, 'client.mjs')))
writeFileSync(join(target, 'formats.json.gz'), pack(bundle(checkout, FORMATS_ENTRY, 'formats.mjs')))
writeFileSync(join(target, FEATURES), pack(await writeFeatures(checkout)))
writeFileSync(join(target, 'surface.txt'), `${(await surfaceOf(checkout, version)).join('\n')}\n`)
console.log(`Wrote ${target}`)
