import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../../src/base/bytes.ts'
import { ByteReader, ByteWriter } from '../../../../src/base/cursor.ts'
import { prng } from '../../../../src/base/prng.ts'
import { runStepsSync } from '../../../../src/base/steps.ts'
import {
  encodeCommand,
  type TransactionCommand,
} from '../../../../src/core/transactions/commands.ts'
import { HEADER, type Header } from '../../../../src/core/transactions/rules.ts'
import { TransactionTable } from '../../../../src/core/transactions/transaction-table.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import { USER_HEADER } from '../../../../src/model/group/shares.ts'
import { topicId } from '../../../../src/model/ids.ts'
import type { Entry } from '../../../../src/model/segment/entry.ts'
import type { ProducerEpoch } from '../../../../src/model/transaction/types.ts'

const transactionalId = 'payments'
const partition = (number: number) => ({ topicId: topicId('1'.repeat(32)), partition: number })

/** One id. Each call returns the code of its rejection, if any. */
class Log {
  table = new TransactionTable()
  private offset = 0
  private spare = 100

  get header() {
    const header = this.table.all.get(transactionalId)?.header
    assert.ok(header !== undefined)
    return header
  }

  get producer(): ProducerEpoch {
    return { producerId: this.header.producerId, epoch: this.header.epoch }
  }

  apply(command: TransactionCommand, user?: string) {
    const builder = new BatchBuilder()
    const headers = user === undefined ? [] : [{ key: utf8(USER_HEADER), value: utf8(user) }]
    builder.append(null, encodeCommand(command, 0), headers)
    return this.table.apply({ batch: builder.finish(), baseOffset: this.offset++ } as Entry)?.code
  }

  init(resume?: ProducerEpoch, id = transactionalId, user?: string) {
    const version = this.table.all.get(id)?.header.version ?? 0
    const spareProducerId = this.spare++
    return this.apply(
      {
        type: 'init',
        transactionalId: id,
        timeoutMs: 1000,
        resume,
        version,
        spareProducerId,
      },
      user,
    )
  }

  add(producer: ProducerEpoch, partitions = [partition(0)]) {
    return this.apply({ type: 'add', transactionalId, ...producer, partitions })
  }

  end(producer: ProducerEpoch, commit: boolean, raisesEpoch = false) {
    const spareProducerId = this.spare++
    return this.apply({
      type: 'end',
      transactionalId,
      ...producer,
      commit,
      raisesEpoch,
      spareProducerId,
    })
  }

  step(type: 'abort' | 'complete', serial = this.header.serial) {
    return this.apply({ type, transactionalId, serial })
  }
}

function withOpenTransaction(): { log: Log; producer: ProducerEpoch } {
  const log = new Log()
  log.init()
  log.add(log.producer)
  return { log, producer: log.producer }
}

test('arbitrary commands fail no assertion, and reach every phase', () => {
  const phases = new Set<string>()
  for (let seed = 1; seed <= 40; seed++) {
    const rng = prng(seed)
    const log = new Log()
    const isHeads = () => rng.below(2) === 0
    const near = (value: number) => Math.max(0, value + ([0, 0, 0, -1, 1][rng.below(5)] as number))
    const producer = () => {
      const { producerId, epoch } = isHeads() ? log.header : (log.header.previous ?? log.header)
      return { producerId: near(producerId), epoch: near(epoch) }
    }
    const commands = [
      () => log.init(isHeads() ? producer() : undefined),
      () => log.add(producer(), isHeads() ? [partition(rng.below(3))] : []),
      () => log.end(producer(), isHeads(), isHeads()),
      () => log.step('abort', near(log.header.serial)),
      () => log.step('complete', near(log.header.serial)),
      () =>
        log.apply({
          type: 'expire',
          transactionalId,
          version: log.header.version + (rng.below(20) && 1),
        }),
    ]
    log.init()
    // Half of the runs pass the last epoch.
    if (seed % 2 === 0) log.table = tableWith({ ...log.header, epoch: 0x7ff8 })
    for (let step = 0; step < 300; step++) {
      commands[rng.below(commands.length)]?.()
      if (log.table.all.size === 0) log.init()
      phases.add(log.header.phase)
    }
  }
  assert.equal(phases.size, 6)
})

function tableWith(header: Header): TransactionTable {
  const w = new ByteWriter().u32(1)
  HEADER.write(w, header)
  return runStepsSync(TransactionTable.decode(new ByteReader(w.u32(0).u32(0).finish())))
}

test('the first record that ends a transaction fixes its outcome', () => {
  const { log, producer } = withOpenTransaction()
  assert.equal(log.end(producer, true), undefined)
  assert.equal(log.end(producer, false), 'INVALID_TRANSACTION_STATE')
  assert.equal(log.init(), 'CONCURRENT_TRANSACTIONS')
  assert.equal(log.add(producer), 'CONCURRENT_TRANSACTIONS')
  log.step('abort')
  assert.equal(log.header.phase, 'PrepareCommit')
  log.step('complete')
  assert.equal(log.end(producer, true), undefined)
  assert.equal(log.header.phase, 'CompleteCommit')
})

test('a successor aborts the open transaction, and its predecessor cannot resume', () => {
  const { log, producer } = withOpenTransaction()
  log.init()
  assert.equal(log.header.phase, 'PrepareAbort')
  log.step('complete')
  log.init()
  assert.deepEqual(
    [log.add(producer), log.end(producer, true), log.end(producer, true, true), log.init(producer)],
    Array(4).fill('PRODUCER_FENCED'),
  )
})

test('a producer can resume after a time-out, but not commit', () => {
  const { log, producer } = withOpenTransaction()
  log.step('abort')
  log.step('complete')
  assert.equal(log.end(producer, true, true), 'TRANSACTION_ABORTED')
  assert.equal(log.add(producer), 'TRANSACTION_ABORTED')
  assert.equal(log.init(producer), undefined)
  assert.equal(log.add(log.producer), undefined)
})

test('delayed records of one transaction do not end the next', () => {
  const { log, producer } = withOpenTransaction()
  const { serial } = log.header
  log.end(producer, true, true)
  log.step('complete')
  log.add(log.producer)
  assert.equal(log.end(producer, true, true), 'PRODUCER_FENCED')
  log.step('abort', serial)
  log.step('complete', serial)
  assert.equal(log.header.phase, 'Ongoing')
})

test('the last epoch is followed by a new producer id, and its markers keep the old one', () => {
  const log = new Log()
  log.init()
  while (log.header.epoch < 0x7ffe) log.init()
  const last = log.producer
  log.add(last)
  assert.equal(log.end(last, true, true), undefined)
  assert.deepEqual(log.header.marked, { producerId: last.producerId, epoch: 0x7fff })
  assert.notEqual(log.header.producerId, last.producerId)
  assert.equal(log.header.epoch, 0)
  assert.equal(log.end(last, true, true), undefined)
})

test('a full table refuses new ids, lets its transactions run, and survives a snapshot', () => {
  const { log, producer } = withOpenTransaction()
  let refusal: string | undefined
  for (let id = 0; refusal === undefined; id++) refusal = log.init(undefined, `${id}`.padEnd(500))
  assert.equal(refusal, 'TRANSACTION_LIMIT')
  const most = Array.from({ length: 10_000 }, (_, number) => partition(number))
  assert.equal(log.add(producer, most), undefined)
  assert.equal(log.add(producer, [partition(10_000)]), 'TRANSACTION_LIMIT')
  const w = new ByteWriter()
  runStepsSync(log.table.encode(w))
  assert.ok(w.size <= log.table.encodedBytes)
  const digest = log.table.digest()
  log.table = runStepsSync(TransactionTable.decode(new ByteReader(w.finish())))
  assert.equal(log.table.digest(), digest)
  assert.equal(log.table.open.get(transactionalId)?.partitions.size, 10_000)
  assert.equal(log.end(producer, true, true), undefined)
})

test("added partitions count towards the share of the id's user, and leave room for others", () => {
  const log = new Log()
  const most = Array.from({ length: 10_000 }, (_, number) => partition(number))
  const addMost = (id: string) => {
    const { producerId, epoch } = log.table.all.get(id)?.header ?? assert.fail()
    return log.apply({ type: 'add', transactionalId: id, producerId, epoch, partitions: most })
  }
  // Each transaction takes 200 kB, and the share is two thirds of 6 MiB.
  const ids = Array.from({ length: 21 }, (_, number) => `greedy-${number}`)
  for (const id of ids) assert.equal(log.init(undefined, id, 'greedy'), undefined)
  assert.deepEqual(ids.map(addMost), [...Array.from({ length: 20 }), 'TRANSACTION_LIMIT'])
  assert.equal(log.init(undefined, 'modest', 'modest'), undefined)
  assert.equal(addMost('modest'), undefined)
})
