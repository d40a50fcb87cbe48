import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../src/base/bytes.ts'
import { forEachConcurrently } from '../../../src/base/concurrently.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import { RESTORED_ID_PREFIX } from '../../../src/model/segment/upload.ts'
import type { ObjectFault, ObjectStore } from '../../../src/ports/object-store.ts'
import { indexKey, partKey, SEGMENTS_DIR, uploadDir } from '../../../src/storage/remote/keys.ts'

export function fails(fault: ObjectFault, call: Promise<unknown>, message = /./): Promise<void> {
  return assert.rejects(call, { name: 'ObjectStoreError', fault, message })
}

/** 1,008 sorted keys as brokers write them, with numbers of different lengths. */
function uploadKeys(): string[] {
  const numbers = [0, 1, 2, 10, 11, 100, 1000]
  const dirs = ['a', 'b'].flatMap((digit) =>
    [1, 2, 10, 11, 12, 100].flatMap((range) =>
      numbers.flatMap((segment) => {
        const key = { topicId: digit.repeat(32) as TopicId, range, segment }
        return ['', RESTORED_ID_PREFIX].map((kind) => uploadDir(key, `${kind}0123456789abcdef`))
      }),
    ),
  )
  const parts = [0, 1, 2, 3, 10]
  return dirs.flatMap((dir) => [...parts.map((part) => partKey(dir, part)), indexKey(dir)]).sort()
}

/** From the start of `d/`, and after each key. */
async function assertListed(store: ObjectStore, keys: readonly string[]): Promise<void> {
  for (const [i, after] of [undefined, ...keys].entries())
    assert.deepEqual(
      (await store.list('d/', after)).objects.map(({ key }) => key),
      keys.slice(i),
    )
}

/** `order` is 'tree' for a server that lists one directory after another. */
export function objectStoreSuite(
  name: string,
  withStore: (body: (store: ObjectStore) => Promise<void>) => Promise<void>,
  order: 'bytes' | 'tree' = 'bytes',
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
  check('a listing of uploads is paged, also after a key that is gone', async (store) => {
    const keys = uploadKeys()
    await forEachConcurrently([...keys, 'segments0'], 8, (key) => store.put(key, utf8('x')))
    const page = async (after?: string): Promise<[string[], boolean]> => {
      const { objects, more } = await store.list(SEGMENTS_DIR, after)
      return [objects.map(({ key }) => key), more]
    }
    assert.deepEqual(await page(), [keys.slice(0, 1000), true])
    // These cover every position in an upload, and the end of a topic.
    for (const at of [7, 503, 995, 996, 997, 998, 999, 1000, 1007])
      assert.deepEqual(await page(keys[at]), [keys.slice(at + 1), false])
    await store.remove(keys.slice(980, 1000))
    assert.deepEqual(await page(keys[990]), [keys.slice(1000), false])
  })
  check('names that begin alike are listed in byte order', async (store) => {
    const keys = ['d/1.pins', 'd/10.pins', 'd/a/x', 'd/a0/x', 'd/a_b', 'd/b', 'd/b-c/x', 'd/b.d']
    for (const key of keys) await store.put(key, utf8('x'))
    await assertListed(store, keys)
  })
  check("a name that continues a directory's is never listed out of order", async (store) => {
    const keys = ['d/a-b', 'd/a/x', 'd/a0']
    for (const key of keys) await store.put(key, utf8('x'))
    if (order === 'bytes') await assertListed(store, keys)
    else await fails('unavailable', store.list('d/'), /lists d\/a-b after d\/a\/x/)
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
