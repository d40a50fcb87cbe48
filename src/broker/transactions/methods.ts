// The calls between brokers that transactions use.

import * as s from '../../base/schema.ts'
import { COMMIT_REQUEST, TOPIC_PARTITION } from '../../model/group/offsets.ts'
import {
  END_REQUEST,
  INIT_REQUEST,
  PRODUCER_EPOCH,
  TRANSACTION_DETAILS,
  TRANSACTION_PARTITIONS,
  TRANSACTION_SUMMARY,
  TRANSACTIONAL_PRODUCER,
} from '../../model/transaction/types.ts'

/** The user towards whose share a write counts. */
const USER = { user: s.optional(s.text) }
const ID = { transactionalId: s.text }

// To a transaction's coordinator.

export const INIT = {
  name: 'transactions.init',
  request: s.struct({ ...INIT_REQUEST, ...USER }),
  response: s.struct(PRODUCER_EPOCH),
}

/** Returns the transaction's serial. Without `adds`, the partitions must be in it already. */
export const JOIN = {
  name: 'transactions.join',
  request: s.struct({
    ...TRANSACTIONAL_PRODUCER,
    partitions: TRANSACTION_PARTITIONS,
    adds: s.bool,
  }),
  response: s.u53,
}

export const END = {
  name: 'transactions.end',
  request: s.struct({ ...END_REQUEST, awaitsMarkers: s.bool }),
  response: s.struct(PRODUCER_EPOCH),
}

export const ABORT = { name: 'transactions.abort', request: s.struct(ID), response: s.empty }

/** Whether the coordinator is still writing the markers of this transaction. */
export const IS_ENDING = {
  name: 'transactions.isEnding',
  request: s.struct({ ...ID, serial: s.u53 }),
  response: s.bool,
}

export const DESCRIBE = {
  name: 'transactions.describe',
  request: s.struct(ID),
  response: s.struct(TRANSACTION_DETAILS),
}

export const LIST = {
  name: 'transactions.list',
  bulk: true as const,
  request: s.struct({ logPartition: s.u32, all: s.bool }),
  response: s.list(s.struct(TRANSACTION_SUMMARY)),
}

/** The id whose open transaction includes the partition under this producer id, if any. */
export const FIND_OWNER = {
  name: 'transactions.findOwner',
  request: s.struct({ logPartition: s.u32, producerId: s.u53, ...TOPIC_PARTITION }),
  response: s.optional(s.text),
}

// To the leaders of its partitions.

/** Returns for each partition whether it has stored the marker. */
export const WRITE_MARKERS = {
  name: 'transactions.writeMarkers',
  request: s.struct({
    ...TRANSACTIONAL_PRODUCER,
    serial: s.u53,
    commit: s.bool,
    partitions: TRANSACTION_PARTITIONS,
  }),
  response: s.list(s.bool),
}

export const ABORT_HANGING = {
  name: 'transactions.abortHanging',
  request: s.struct(TOPIC_PARTITION),
  response: s.u53,
}

export const COMMIT_OFFSETS = {
  name: 'transactions.commitOffsets',
  request: s.struct({ producer: s.struct(TRANSACTIONAL_PRODUCER), ...COMMIT_REQUEST, ...USER }),
  response: s.empty,
}
