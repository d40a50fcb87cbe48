// The transactional ids of one partition of the transaction log, as a range state section.
//
//   u32 ids, then each: header, list of partitions, user (see model/group/shares.ts)

import { assert } from '../../base/assert.ts'
import { EMPTY } from '../../base/bytes.ts'
import { xxh32 } from '../../base/checksum.ts'
import { type ByteReader, ByteWriter, Truncated } from '../../base/cursor.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Steps } from '../../base/steps.ts'
import { RecordReader } from '../../model/batch/decode.ts'
import { FEATURE_LEVEL_2 } from '../../model/cluster/versions.ts'
import { partitionKey } from '../../model/group/membership.ts'
import type { TopicPartition } from '../../model/group/offsets.ts'
import { Shares, userOf } from '../../model/group/shares.ts'
import type { Entry } from '../../model/segment/entry.ts'
import {
  SECTION_BYTES_MAX,
  type SectionType,
  type StateSection,
} from '../../model/segment/state-section.ts'
import { isOpen, TRANSACTION_PARTITIONS } from '../../model/transaction/types.ts'
import { decodeCommand } from './commands.ts'
import {
  assertTransition,
  type Change,
  decide,
  HEADER,
  type Header,
  type TransactionState,
} from './rules.ts'

const PARTITION_BYTES = 20
/** The partition count, and room for `previous`, so that ending a transaction needs no more. */
const FIXED_BYTES = 4 + 11
/** New ids leave the rest of the section to the transactions of the existing ones. */
const NEW_ID_BYTES_MAX = SECTION_BYTES_MAX * 0.75
const IDS_PER_STEP = 500
/** The version of the users' encoding. */
const WITH_USERS = 2

interface Stored extends TransactionState {
  readonly partitions: Map<string, TopicPartition>
  readonly bytes: number
  readonly hash: number
}

export class TransactionTable implements StateSection {
  private bytes = 4
  private hash = 0
  private readonly byId = new Map<string, Stored>()
  private readonly openById = new Map<string, Stored>()
  private readonly shares = new Shares()

  get all(): ReadonlyMap<string, TransactionState> {
    return this.byId
  }

  /** The ids with a transaction that is not complete. */
  get open(): ReadonlyMap<string, TransactionState> {
    return this.openById
  }

  get encodedBytes(): number {
    return this.bytes + Math.max(4 * this.byId.size, this.shares.encodedBytes(this.byId.size))
  }

  apply({ batch, baseOffset }: Entry): EastGuardError | undefined {
    try {
      const record = new RecordReader(batch).next()
      const { command, timeMs } = decodeCommand(record?.value ?? EMPTY)
      const id = command.transactionalId
      const stamp = { version: baseOffset + 1, updatedAtMs: timeMs }
      const change = decide(this.byId.get(id), command, stamp)
      if (change === 'delete') {
        this.replace(id, undefined)
        this.shares.delete(id)
      } else if (change !== undefined) this.update(change, userOf(record))
      return undefined
    } catch (error) {
      if (error instanceof EastGuardError) return error
      if (!(error instanceof Truncated)) throw error
      return new EastGuardError('MALFORMED_REQUEST', `invalid transaction record: ${error.message}`)
    }
  }

  /** Throws TRANSACTION_LIMIT before changing anything. */
  private update({ header, added = [] }: Change, user: string | undefined): void {
    const id = header.transactionalId
    const old = this.byId.get(id)
    if (old !== undefined) assertTransition(old.header, header)
    const partitions = old !== undefined && isOpen(header.phase) ? old.partitions : new Map()
    const next = measured(header, partitions, partitions.size + added.length)
    const mayGrow = old === undefined || added.length > 0
    assert(mayGrow || next.bytes <= old.bytes, 'ending a transaction needs no room')
    this.checkRoom(id, old?.bytes ?? 0, next.bytes, user ?? this.shares.userOf(id))
    for (const partition of added) partitions.set(partitionKey(partition), partition)
    this.replace(id, next)
    this.shares.set(id, user, next.bytes)
  }

  private checkRoom(id: string, before: number, after: number, user: string | undefined): void {
    if (after <= before) return
    const free = SECTION_BYTES_MAX - this.bytes
    const limit = before === 0 ? NEW_ID_BYTES_MAX : SECTION_BYTES_MAX
    const isFull = this.bytes + after - before > limit
    if (!isFull && this.shares.refusal(user, { group: id, before, after, free }) === undefined)
      return
    const what = isFull ? 'is full' : `holds the full share of user '${user}'`
    const message = `the partition of the transaction log that stores '${id}' ${what}`
    throw new EastGuardError('TRANSACTION_LIMIT', message)
  }

  private replace(id: string, next: Stored | undefined): void {
    const old = this.byId.get(id)
    this.bytes += (next?.bytes ?? 0) - (old?.bytes ?? 0)
    this.hash ^= (next?.hash ?? 0) ^ (old?.hash ?? 0)
    if (next === undefined) this.byId.delete(id)
    else this.byId.set(id, next)
    if (next !== undefined && isOpen(next.header.phase)) this.openById.set(id, next)
    else this.openById.delete(id)
  }

  digest(): number {
    return this.hash ^ this.shares.hash
  }

  *encode(w: ByteWriter): Steps<void> {
    const writeUser = this.shares.encoder(w, WITH_USERS)
    let written = 0
    w.u32(this.byId.size)
    for (const [id, { header, partitions }] of this.byId) {
      HEADER.write(w, header)
      TRANSACTION_PARTITIONS.write(w, [...partitions.values()])
      writeUser(id)
      if (++written % IDS_PER_STEP === 0 || partitions.size > IDS_PER_STEP) yield
    }
  }

  static *decode(r: ByteReader): Steps<TransactionTable> {
    const table = new TransactionTable()
    const readUser = table.shares.decoder(r, WITH_USERS)
    for (let left = r.count(HEADER.minBytes); left > 0; left--) {
      const header = HEADER.read(r)
      const list = TRANSACTION_PARTITIONS.read(r)
      const partitions = new Map(list.map((each) => [partitionKey(each), each]))
      const stored = measured(header, partitions, partitions.size)
      table.replace(header.transactionalId, stored)
      readUser(header.transactionalId, stored.bytes)
      if (left % IDS_PER_STEP === 0 || partitions.size > IDS_PER_STEP) yield
    }
    return table
  }
}

/** The header's version changes with the partitions, so the hash needs only their count. */
function measured(header: Header, partitions: Stored['partitions'], count: number): Stored {
  const w = new ByteWriter()
  HEADER.write(w, header)
  const fixedBytes = header.previous === undefined ? FIXED_BYTES : 4
  const bytes = w.size + fixedBytes + PARTITION_BYTES * count
  return { header, partitions, bytes, hash: xxh32(w.u32(count).finish()) }
}

export const TRANSACTIONS_SECTION: SectionType<TransactionTable> = {
  id: 5,
  levels: [FEATURE_LEVEL_2],
  create: () => new TransactionTable(),
  decode: (r) => TransactionTable.decode(r),
}
