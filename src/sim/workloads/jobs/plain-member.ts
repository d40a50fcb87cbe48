// A member without progress, which reads a few jobs again and commits nothing.

import { fromUtf8 } from '../../../base/bytes.ts'
import type { Member } from '../../../client/group/member.ts'
import type { Job, JobChecker } from '../../checkers/jobs.ts'
import type { Context } from '../../context.ts'
import { connectClient, ignoreTransient } from '../client.ts'
import { JOBS } from './job-worker.ts'

const HOST = 'job-reader'
const RECORDS = 8
const LIFE_MS = 4000

export async function visitGroup(context: Context, checker: JobChecker): Promise<void> {
  const reader = context.world.process(HOST)
  const epochs = new Map<number, number>()
  const consumer = connectClient(context, HOST, reader.ports).consumer({
    group: JOBS,
    topic: JOBS,
    autoCommit: false,
    onAssigned: (partitions) => {
      for (const { partition, epoch } of partitions) epochs.set(partition, epoch)
    },
  })
  // `onAssigned` misses a claim whose answer does not arrive.
  const { offsets } = Reflect.get(consumer, 'member') as Member
  const claim = offsets.claim.bind(offsets)
  offsets.claim = (partitions, ...rest) => {
    for (const { partition, epoch } of partitions) checker.onBypassed(partition, epoch)
    return claim(partitions, ...rest)
  }
  const read = async (): Promise<void> => {
    let left = RECORDS
    for await (const { partition, value } of consumer) {
      const job = checker.jobs[Number(fromUtf8(value as Uint8Array))] as Job
      context.count('jobs read without progress')
      checker.onApplied(job, epochs.get(partition) ?? 0)
      if (--left === 0) break
    }
  }
  void read().catch(ignoreTransient)
  await context.sleep(LIFE_MS)
  reader.kill()
}
