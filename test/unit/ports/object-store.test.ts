import assert from 'node:assert/strict'
import { mkdir, readdir, utimes, writeFile } from 'node:fs/promises'
import { test } from 'node:test'
import { prng } from '../../../src/base/prng.ts'
import { parseObjectStoreUrl } from '../../../src/io/object-store/location.ts'
import { openObjectStore } from '../../../src/io/object-store/open.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'
import { SimObjectStore } from '../../../src/sim/ports/object-store.ts'
import { fails, objectStoreSuite } from '../../support/ports/object-store.suite.ts'
import { driven, inTempDir, settle } from '../../support/virtual-time.ts'

const ONE = Uint8Array.of(1)

objectStoreSuite('file', (body) =>
  inTempDir(async (dir) => body(await openObjectStore(`file://${dir}/a/b`, {}))),
)
objectStoreSuite('simulated', (body) => {
  const clock = new SimClock()
  return driven(clock, () => body(new SimObjectStore(clock, prng(1)).connect()))
})

test('URLs are normalised, or refused without being quoted', () => {
  assert.equal(parseObjectStoreUrl(' S3://bucket//a/ ').url, 's3://bucket/a')
  for (const text of ['FILE:///a b//', 'file://localhost/a%20b'])
    assert.equal(parseObjectStoreUrl(text).url, 'file:///a%20b')
  const refused = {
    'https://h/b': 'object_store_endpoint',
    'gs://b': 'scheme',
    'file://a/b': 'relative',
    'file:///a/%2e%2e': '".."',
    's3://bucket?SECRET': 'query',
    's3://id:SECRET/x@bucket': 'credentials',
  }
  for (const [text, cause] of Object.entries(refused))
    assert.throws(
      () => parseObjectStoreUrl(text),
      ({ message }: Error) => message.includes(cause) && !message.includes('SECRET'),
    )
})

test('the file store needs its root, and leaves no empty directories or old temporary files', () =>
  inTempDir(async (dir) => {
    const store = await openObjectStore(`file://${dir}/r`, {})
    await Promise.all(
      [store.get('k'), store.list('d/'), store.remove(['k']), store.put('k', ONE)].map((call) =>
        fails('unavailable', call),
      ),
    )
    assert.deepEqual(await readdir(dir), [])
    await mkdir(`${dir}/r/.tmp`, { recursive: true })
    for (const name of ['old', 'new']) await writeFile(`${dir}/r/.tmp/${name}`, '')
    await utimes(`${dir}/r/.tmp/old`, 1, 1)
    await store.put('a/b/c', ONE)
    await store.remove(['a/b/c'])
    assert.deepEqual(await readdir(`${dir}/r`, { recursive: true }), ['.tmp', '.tmp/new'])
  }))

test('a simulated put can land after it has failed', async () => {
  const clock = new SimClock()
  const bucket = new SimObjectStore(clock, prng(1), { failLate: 1 })
  await driven(clock, () => fails('unavailable', bucket.connect().put('k', ONE)))
  assert.deepEqual(bucket.keys(), [])
  await clock.advance(11_000, settle)
  assert.deepEqual(bucket.keys(), ['k'])
})

test('a simulated store can ignore conditions, and its objects can be damaged', async () => {
  const clock = new SimClock()
  const bucket = new SimObjectStore(clock, prng(1), { ignoresConditions: true })
  const store = bucket.connect()
  await driven(clock, async () => {
    await store.put('d/k', ONE)
    await store.put('d/k', Uint8Array.of(1, 2, 3), { ifAbsent: true })
    const listed = async () => (await store.list('d/')).objects[0]
    const before = await listed()
    bucket.damage('d/k', { kind: 'flip', at: 0 })
    assert.notEqual(bucket.peek('d/k')?.[0], 1)
    bucket.damage('d/k', { kind: 'truncate', at: 2 })
    assert.deepEqual(await listed(), { ...before, bytes: 2 })
    bucket.damage('d/k', { kind: 'empty', touch: true })
    assert.equal((await listed())?.bytes, 0)
    assert.notEqual((await listed())?.modifiedMs, before?.modifiedMs)
  })
})
