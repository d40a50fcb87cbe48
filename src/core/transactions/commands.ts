// The records of the transaction log. The key is the transactional id. The value is:
//
//   u8 format (1), i64 wall time in ms, u8 command type, the command's fields

import { ByteReader, ByteWriter, Truncated } from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'
import {
  END_REQUEST,
  INIT_REQUEST,
  TRANSACTION_PARTITIONS,
  TRANSACTIONAL_PRODUCER,
} from '../../model/transaction/types.ts'

const FORMAT = 1
/** An unused producer id, in case the command needs one. */
const SPARE = { spareProducerId: s.optional(s.u53) }
const TRANSACTION = { transactionalId: s.text, serial: s.u53 }

/** A command with a `version` or `serial` is rejected or ignored if the id has another. */
const COMMAND = s.union('type', {
  init: s.variant(0, { ...INIT_REQUEST, ...SPARE, version: s.u53 }),
  add: s.variant(1, { ...TRANSACTIONAL_PRODUCER, partitions: TRANSACTION_PARTITIONS }),
  end: s.variant(2, { ...END_REQUEST, ...SPARE }),
  /** After a time-out, or by an operator. */
  abort: s.variant(3, TRANSACTION),
  /** Every partition has stored its marker. */
  complete: s.variant(4, TRANSACTION),
  expire: s.variant(5, { transactionalId: s.text, version: s.u53 }),
})
export type TransactionCommand = s.ValueOf<typeof COMMAND>
export type CommandOf<Type> = Extract<TransactionCommand, { readonly type: Type }>

export function encodeCommand(command: TransactionCommand, timeMs: number): Uint8Array {
  const w = new ByteWriter().u8(FORMAT).i64(timeMs)
  COMMAND.write(w, command)
  return w.finish()
}

/** Throws Truncated. */
export function decodeCommand(bytes: Uint8Array): { command: TransactionCommand; timeMs: number } {
  const r = new ByteReader(bytes)
  if (r.u8() !== FORMAT) throw new Truncated('unknown format')
  const decoded = { timeMs: r.i64(), command: COMMAND.read(r) }
  r.done()
  return decoded
}
