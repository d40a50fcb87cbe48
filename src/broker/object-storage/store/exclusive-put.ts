// Gives `put` with `ifAbsent` its meaning on servers that ignore conditions.
//
// A probe shows whether the server honours them. If it does not, the writers of a key first agree on
// its bytes, so that all of them write the same, however late a write lands. They run single-decree
// Paxos on objects below `claims/<key>/`, where later ballots sort after earlier ones:
//
//   put <ballot> ──> list ──> put <ballot>-value ──> list ──> put the key ──> remove the claims
//
// A writer starts again if a listing has a later ballot. Its value is the latest that the first
// listing has, or else its own. So a writer that dies blocks no other.

import { EMPTY, equalBytes, toHex } from '../../../base/bytes.ts'
import { KEYS_MAX } from '../../../base/object-keys.ts'
import { backoffMs, sleep } from '../../../base/timing.ts'
import { type ObjectStore, ObjectStoreError } from '../../../ports/object-store.ts'
import { listAll } from '../../../storage/remote/keys.ts'
import { isNotFound } from '../../../storage/remote/remote-segment.ts'
import type { BrokerPorts } from '../../common/options.ts'

type Ports = Pick<BrokerPorts, 'clock' | 'random'>

const VALUE = '-value'
const ROUND_DIGITS = 10
const BALLOTS_MAX = 8
const RETRY_MS_MIN = 200
const RETRY_MS_MAX = 5000

export function withExclusivePuts(store: ObjectStore, ports: Ports): ObjectStore {
  return {
    ...store,
    put: (key, bytes, options) =>
      options?.ifAbsent === true ? putOnce(store, ports, key, bytes) : store.put(key, bytes),
  }
}

/**
 * Returns whether it has stored the object. On the store of a StoreConnection, the write is
 * exclusive even if the server ignores conditions.
 */
export async function putUnlessPresent(
  store: Pick<ObjectStore, 'put'>,
  key: string,
  bytes: Uint8Array,
): Promise<boolean> {
  try {
    await store.put(key, bytes, { ifAbsent: true })
    return true
  } catch (error) {
    if (error instanceof ObjectStoreError && error.fault === 'exists') return false
    throw error
  }
}

/** Undefined only after a definite "not found". */
export async function getIfPresent(
  store: Pick<ObjectStore, 'get'>,
  key: string,
): Promise<Uint8Array | undefined> {
  try {
    return await store.get(key)
  } catch (error) {
    if (isNotFound(error)) return undefined
    throw error
  }
}

/**
 * Tests whether the server refuses a conditional write to an existing key. The test also creates
 * the root directory of a file:// store.
 */
export async function honoursConditions(store: ObjectStore, ports: Ports): Promise<boolean> {
  const key = probeKey(ports)
  try {
    await putUnlessPresent(store, key, EMPTY)
    return !(await putUnlessPresent(store, key, EMPTY))
  } finally {
    await store.remove([key]).catch(() => {})
  }
}

/**
 * Probes are written to the store's root, because an NFS client can remember for a minute that a
 * subdirectory was missing.
 */
export function probeKey({ random }: Pick<Ports, 'random'>): string {
  return `probe-${toHex(random.bytes(8))}`
}

async function putOnce(
  store: ObjectStore,
  ports: Ports,
  key: string,
  bytes: Uint8Array,
): Promise<void> {
  const isFree = (await getIfPresent(store, key)) === undefined
  if (isFree && (await honoursConditions(store, ports)))
    return await store.put(key, bytes, { ifAbsent: true })
  const isStored = isFree && equalBytes(await agree(store, ports, key, bytes), bytes)
  const claims = await claimsOf(store, key)
  for (let at = 0; at < claims.length; at += KEYS_MAX)
    await store.remove(claims.slice(at, at + KEYS_MAX))
  if (!isStored) throw new ObjectStoreError('exists', `${key} already exists in ${store.url}`)
}

/** Returns the bytes that the key has in the end. */
async function agree(
  store: ObjectStore,
  { clock, random }: Ports,
  key: string,
  own: Uint8Array,
): Promise<Uint8Array> {
  for (let attempt = 1; attempt <= BALLOTS_MAX; attempt++) {
    const latest = (await claimsOf(store, key)).at(-1)?.slice(claimsDir(key).length)
    const round = String((Number.parseInt(latest ?? '', 10) || 0) + 1).padStart(ROUND_DIGITS, '0')
    const chosen = await propose(store, key, `${round}-${toHex(random.bytes(8))}`, own)
    if (chosen === undefined)
      await sleep(clock, random.float() * backoffMs(attempt, RETRY_MS_MIN, RETRY_MS_MAX))
    // The claims are removed once the key exists, so this ballot's result is valid only if the key
    // is still absent.
    const stored = await getIfPresent(store, key)
    if (stored !== undefined) return stored
    if (chosen !== undefined && (await putUnlessPresent(store, key, chosen))) return chosen
  }
  throw new ObjectStoreError(
    'unavailable',
    `${key} could not be written to ${store.url}, because other brokers keep trying to write it at the same time`,
  )
}

/** Returns the chosen bytes, or undefined if another writer has interfered. */
async function propose(
  store: ObjectStore,
  key: string,
  name: string,
  own: Uint8Array,
): Promise<Uint8Array | undefined> {
  const ballot = claimsDir(key) + name
  await store.put(ballot, EMPTY)
  const claims = await claimsOf(store, key)
  if (claims.at(-1) !== ballot) return undefined
  const earlier = claims.findLast((claim) => claim.endsWith(VALUE))
  const value = earlier === undefined ? own : await getIfPresent(store, earlier)
  if (value === undefined) return undefined
  await store.put(ballot + VALUE, value)
  return (await claimsOf(store, key)).at(-1) === ballot + VALUE ? value : undefined
}

function claimsDir(key: string): string {
  return `claims/${key}/`
}

async function claimsOf(store: ObjectStore, key: string): Promise<string[]> {
  const keys: string[] = []
  for await (const claim of listAll(store, claimsDir(key))) keys.push(claim.key)
  return keys
}
