// Transactions stay atomic when their segments and their coordinator leave a slow broker and return.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupPartition, TRANSACTIONS_TOPIC } from '../../../src/model/topic/system-topics.ts'
import { type SlowRun, slowRun } from './run.ts'

const TOPICS = ['debits', 'credits'] as const
const ABORT = new Error('the application aborts')

type Outcome = 'commit' | 'abort'

/** Runs transactions that write the same values to both topics, and remembers the committed ones. */
class Ledger {
  private readonly run: SlowRun
  private readonly committed: { topic: string; offset: number; value: string }[] = []
  private values = 0

  constructor(run: SlowRun) {
    this.run = run
  }

  /** Each transaction writes, awaits `between`, and writes again. */
  teller(
    transactionalId: string,
    transactionTimeoutMs: number = 120_000,
  ): (outcome: Outcome, between: () => Promise<unknown>) => Promise<void> {
    const producer = this.run.newClient().producer({ transactionalId, transactionTimeoutMs })
    return async (outcome, between) => {
      const sent: Ledger['committed'] = []
      try {
        await producer.transaction(async (tx) => {
          const write = async (): Promise<void> => {
            const value = `${transactionalId} ${this.values++}`
            for (const topic of TOPICS)
              sent.push({ topic, value, offset: (await tx.send({ topic, value })).offset })
          }
          await write()
          await between()
          await write()
          if (outcome === 'abort') throw ABORT
        })
        this.committed.push(...sent)
      } catch (error) {
        if (error !== ABORT) throw error
      }
    }
  }

  valuesOf(topic: string): string[] {
    const records = this.committed.filter((record) => record.topic === topic)
    return records.sort((a, b) => a.offset - b.offset).map(({ value }) => value)
  }
}

/** The list grows as a read-committed consumer receives records. */
function follow(run: SlowRun, topic: string): readonly string[] {
  const values: string[] = []
  const consumer = run
    .newClient()
    .consumer({ topic, from: 'earliest', isolation: 'read-committed' })
  run.repeat(0, async () => {
    for await (const { value } of consumer) values.push(Buffer.from(value ?? []).toString())
  })
  return values
}

for (const role of ['partition leader', 'transaction coordinator'] as const) {
  test(`readers see exactly the committed transactions when the ${role} is left and taken back [long]`, () =>
    slowRun(1, async (run) => {
      await run.begin(3, { metadata_shards: 2 })
      await run.createTopics(1)
      const admin = run.client.admin()
      for (const topic of TOPICS) await admin.createTopic(topic, { policy: { partitions: 1 } })
      const ledger = new Ledger(run)
      const busy = ledger.teller('busy')
      await busy('commit', async () => {})
      run.sendEveryMs = 500
      await run.startLoad()
      const live = TOPICS.map((topic) => follow(run, topic))

      const coordinatorOf = (id: string): number | undefined =>
        run.replicasOf(TRANSACTIONS_TOPIC, groupPartition(id))[0]
      const leader = run.replicasOf(TOPICS[0])[0]
      const coordinator = coordinatorOf('busy') ?? assert.fail()
      const slow = (role === 'partition leader' ? leader : coordinator) ?? assert.fail()
      const watched = [...TOPICS, TRANSACTIONS_TOPIC]

      // Transactions stay open across the roll away from the broker, and others across its return.
      const phase = { isLeft: false, isBack: false }
      const left = (): Promise<unknown> =>
        run.cluster.until('it is left', () => phase.isLeft, 20_000)
      const back = (): Promise<unknown> =>
        run.cluster.until('it is back', () => phase.isBack, 90_000)
      const teller = (name: string, timeoutMs?: number): ReturnType<Ledger['teller']> => {
        const ids = Array.from({ length: 100 }, (_, i) => `${name} ${i}`)
        const id = ids.find((each) => coordinatorOf(each) === coordinator) ?? assert.fail()
        return ledger.teller(id, timeoutMs)
      }
      const first = [teller('commits')('commit', left), teller('aborts')('abort', left)]
      const abandoned = assert.rejects(teller('abandoned', 8000)('commit', back), {
        code: 'TRANSACTION_ABORTED',
      })
      const [late, undone] = [teller('late'), teller('undone')]
      let count = 0
      const stopBusy = run.repeat(400, () =>
        busy(count++ % 3 === 0 ? 'abort' : 'commit', () => run.cluster.sleep(100)),
      )
      await run.cluster.sleep(1000)

      const recover = run.slowDisk(slow, () => 500)
      await run.untilLeft(slow, ...watched)
      phase.isLeft = true
      await Promise.all(first)
      // The new coordinator aborts the abandoned transaction, which holds up the readers.
      await run.cluster.until(
        'the readers pass the first transactions',
        () =>
          live.every(
            (values) => values.filter((value) => value.startsWith('commits')).length === 2,
          ),
        10_000,
      )
      assert.deepEqual(run.degraded, [slow])

      const second = [late('commit', back), undone('abort', back)]
      recover()
      await run.untilBack(slow, ...watched)
      phase.isBack = true
      await Promise.all([...second, abandoned, stopBusy()])
      const replayed = TOPICS.map((topic) => follow(run, topic))
      await run.cluster.sleep(2000)
      const expected = TOPICS.map((topic) => ledger.valuesOf(topic))
      assert.ok(count > 30)
      assert.deepEqual(live, expected)
      assert.deepEqual(replayed, expected)
    }))
}
