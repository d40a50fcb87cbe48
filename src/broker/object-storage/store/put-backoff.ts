// Makes the writes to an object store back off after a failure, for all callers.
//
// After a failed put, the next ones wait. A segment that is uploaded again and again, because its
// objects never turn out to be usable, is refused for ever longer.

import { LruMap } from '../../../base/collections/lru-map.ts'
import type { Scope } from '../../../base/scope.ts'
import type { Clock } from '../../../base/timing.ts'
import { backoffMs } from '../../../base/timing.ts'
import { keyText } from '../../../model/segment/key.ts'
import { type ObjectStore, ObjectStoreError } from '../../../ports/object-store.ts'
import { indexKey, uploadOfKey } from '../../../storage/remote/keys.ts'

const RETRY_MS_MIN = 50
const RETRY_MS_MAX = 5000
/** A segment may be uploaded this often without a pause. */
const FREE_UPLOADS = 2
const REPEAT_MS_MIN = 2000
const REPEAT_MS_MAX = 600_000
const FORGET_MS = 2 * REPEAT_MS_MAX
const SEGMENTS_MAX = 10_000

interface Uploads {
  readonly count: number
  /** The id of the latest upload, and when it was complete. */
  readonly id: string
  readonly atMs: number
}

export function withPutBackoff(store: ObjectStore, scope: Scope): ObjectStore {
  const { clock } = scope
  const history = new UploadHistory(clock)
  let failures = 0
  let resumeMs = -Infinity
  return {
    ...store,
    async put(key, bytes, options) {
      history.check(key)
      if (failures > 0) await scope.sleep(resumeMs - clock.monotonic())
      // Puts that fail together count once.
      const before = failures
      try {
        await store.put(key, bytes, options)
      } catch (error) {
        const isAnswer = error instanceof ObjectStoreError && error.fault === 'exists'
        if (!isAnswer && failures === before)
          resumeMs = clock.monotonic() + backoffMs(++failures, RETRY_MS_MIN, RETRY_MS_MAX)
        throw error
      }
      failures = 0
      history.onStored(key)
    },
  }
}

class UploadHistory {
  private readonly clock: Clock
  /** By segment. */
  private readonly recent = new LruMap<string, Uploads>(SEGMENTS_MAX)

  constructor(clock: Clock) {
    this.clock = clock
  }

  check(key: string): void {
    const upload = uploadOfKey(key)
    const uploads = upload && this.recent.get(keyText(upload.key))
    if (uploads === undefined || uploads.id === upload?.id || uploads.count < FREE_UPLOADS) return
    const pauseMs = backoffMs(uploads.count - FREE_UPLOADS + 1, REPEAT_MS_MIN, REPEAT_MS_MAX)
    const leftMs = uploads.atMs + pauseMs - this.clock.monotonic()
    if (leftMs <= 0) return
    throw new ObjectStoreError(
      'unavailable',
      `a segment was uploaded ${uploads.count} times in a row, so the next attempt waits ${Math.ceil(leftMs / 1000)} s; check that the store keeps its objects`,
    )
  }

  onStored(key: string): void {
    const upload = uploadOfKey(key)
    if (upload === undefined || key !== indexKey(upload.dir)) return
    const atMs = this.clock.monotonic()
    const { recent } = this
    recent.evictWhile((oldest) => atMs - oldest.atMs >= FORGET_MS || recent.size >= SEGMENTS_MAX)
    const segment = keyText(upload.key)
    const count = (recent.get(segment)?.count ?? 0) + 1
    recent.set(segment, { count, id: upload.id, atMs })
  }
}
