import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../src/base/bytes.ts'
import { forEachConcurrently } from '../../../src/base/concurrently.ts'
import type { ObjectFault, ObjectStore } from '../../../src/ports/object-store.ts'

export function fails(fault: ObjectFault, call: Promise<unknown>, message = /./): Promise<void> {
  return assert.rejects(call, { name: 'ObjectStoreError', fault, message })
}

export function objectStoreSuite(
  name: string,
  withStore: (body: (store: ObjectStore) => Promise<void>) => Promise<void>,
): void {
  const check = (what: string, body: (store: ObjectStore) => Promise<void>): void => {
    test(`${name} object store: ${what}`, () =>
      withStore(async (store) => {
        await store.put('claim', utf8('c'), { ifAbsent: true })
        await body(store)
      }))
  }
  check('objects are read whole and by range, and removed', async (store) => {
    for (const size of [0, 16 << 20, 10]) {
      const bytes = Buffer.alloc(size + 1, 'abcdefg').subarray(1)
      await store.put('d/k', bytes)
      assert.ok(bytes.equals(await store.get('d/k')))
    }
    for (const [from, text] of [
      [0, 'bcd'],
      [8, 'cd'],
      [10, ''],
      [99, ''],
    ] as const)
      assert.deepEqual(await store.get('d/k', { from, bytes: 3 }), utf8(text))
    await store.remove(['d/k', 'never/there'])
    await fails('not-found', store.get('d/k'))
    assert.deepEqual(await store.list('d/'), { objects: [], more: false })
  })
  check('one of several conditional puts wins', async (store) => {
    const results = await Promise.allSettled(
      [0, 1, 2, 3].map((i) => store.put('k', Uint8Array.of(i), { ifAbsent: true })),
    )
    await fails('exists', store.put('k', utf8('x'), { ifAbsent: true }))
    assert.deepEqual(
      [...(await store.get('k'))],
      results.flatMap(({ status }, i) => (status === 'fulfilled' ? [i] : [])),
    )
  })
  check('a listing is paged', async (store) => {
    const keys = Array.from({ length: 1003 }, (_, i) => `d/${i % 3}/${i}`).sort()
    await forEachConcurrently([...keys, 'd0'], 8, (key) => store.put(key, utf8('x')))
    const pages = [await store.list('d/'), await store.list('d/', keys[999])]
    assert.deepEqual(
      pages.map(({ more }) => more),
      [true, false],
    )
    assert.deepEqual(
      pages.flatMap(({ objects }) => objects.map(({ key }) => key)),
      keys,
    )
  })
  check('a directory sorts where its keys do', async (store) => {
    const keys = ['d/a-b', 'd/a/x', 'd/a0']
    for (const key of keys) await store.put(key, utf8('x'))
    for (const [i, after] of [undefined, ...keys].entries())
      assert.deepEqual(
        (await store.list('d/', after)).objects.map(({ key }) => key),
        keys.slice(i),
      )
  })
  check('a removal does not fail a put into the same directory', async (store) => {
    await forEachConcurrently(['a/b/1', 'a/b/2'], 2, async (key) => {
      for (let i = 0; i < 40; i++) {
        await store.put(key, Uint8Array.of(i))
        assert.deepEqual(await store.get(key), Uint8Array.of(i))
        await store.remove([key])
      }
    })
  })
  check('invalid keys are refused, and closing fails current and later calls', async (store) => {
    await fails('denied', store.get('a/../claim'))
    const running = store.get('claim')
    store.close()
    await fails('unavailable', running)
    await fails('unavailable', store.get('claim'))
  })
}
