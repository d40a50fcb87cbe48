// Adds `run` to the group consumer: a loop that hands each delivery to a keyed queue.

import { EastGuardError } from '../../base/errors.ts'
import type { GroupConsumer } from '../group/api.ts'
import { GroupLogConsumer } from '../group/group-consumer.ts'
import { withRunningTime } from '../suspension.ts'
import type { RunOptions } from './api.ts'
import { KeyedQueue, type Task } from './keyed-queue.ts'
import { runSettings } from './settings.ts'
import { HandlerTasks } from './tasks.ts'

export class RunningConsumer extends GroupLogConsumer implements GroupConsumer {
  async run(options: RunOptions): Promise<void> {
    const { cluster } = this
    const settings = runSettings(options, this.settings.subscription)
    const { concurrency, deadLetterTopic } = settings
    const tasks = new HandlerTasks(cluster, this.settings, settings)
    // Fail now rather than at the first bad record.
    if (deadLetterTopic !== undefined)
      await withRunningTime(
        cluster.ports.clock,
        cluster.settings.requestTimeoutMs,
        undefined,
        (deadline) => cluster.route(deadLetterTopic, deadline),
      )
    // The base class's iterators yield the raw bytes, which dead letters need.
    if (settings.eachBatch !== undefined)
      return this.runTasks(super.batches(), concurrency, (batch) => tasks.ofBatch(batch))
    const records = { [Symbol.asyncIterator]: () => super[Symbol.asyncIterator]() }
    return this.runTasks(records, concurrency, (record) => tasks.ofRecord(record))
  }

  /** Resolves when the consumer has closed. A task's failure closes it and is rethrown. */
  async runTasks<T>(
    deliveries: AsyncIterable<T>,
    concurrency: number,
    taskOf: (item: T) => Task,
  ): Promise<void> {
    if (this.started)
      throw new EastGuardError(
        'INVALID_ARGUMENT',
        'run() needs a consumer that has not been run or iterated',
      )
    const queue = new KeyedQueue(concurrency, (error) => this.fail(error))
    this.tasks = queue
    for await (const item of deliveries) {
      queue.add(taskOf(item), this.defer())
      while (queue.isFull && this.closing === undefined) await queue.changed()
    }
  }
}
