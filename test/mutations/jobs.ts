// Bugs in the progress of `run` that the scenario `jobs` must find.

import type { JudgedMutation, Mutation } from './mutate.ts'

const WORK = 'src/client/run/progress/partition-work.js'

export const JOB_MUTATIONS: readonly (Mutation | JudgedMutation)[] = [
  {
    name: 'a new owner ignores the stored position',
    file: WORK,
    find: 'owned.position = Math.max(owned.committed, progress.position);',
    replace: 'return;',
  },
  {
    name: "a new owner reads only a key's first unfinished record again",
    file: WORK,
    find: 'key.lastOffset = lastOffset;',
    replace: 'key.lastOffset = offset;',
  },
  {
    name: 'a new owner starts at the first attempt',
    file: WORK,
    find: 'this.tracked.restore(progress, hasCrashed);',
    replace:
      'this.tracked.restore(progress, hasCrashed); for (const each of this.tracked.values()) this.tracked.update(each, { attempts: 0 });',
  },
  {
    name: 'the records of a key run side by side',
    file: 'src/client/run/running-consumer.js',
    find: 'record.key === null && settings.nonBlockingRetries',
    replace: 'true',
  },
  {
    name: 'a handler that returns at the signal finishes its record',
    file: 'src/client/run/retry.js',
    find: 'call.checkCompleted();',
    replace: '',
  },
  {
    name: 'the progress outlasts an owner that did not use it',
    file: 'src/broker/groups/progress-coordinator.js',
    find: 'partitions.length > 0',
    replace: 'false',
  },
  {
    name: 'crashes fail a record that has unlimited attempts',
    judge: { file: 'test/integration/workers/suspects.test.js', test: 'with unlimited attempts' },
    file: 'src/client/run/progress/record-history.js',
    find: 'hasFailed(host.run, record)',
    replace: 'host.run.retry.attempts > 1000 ? this.crashes >= 3 : hasFailed(host.run, record)',
  },
  {
    name: 'a crash of a record that runs alone is not counted',
    file: 'src/client/run/progress/tracked-records.js',
    find: '? crashes + Number(hasCrashed)',
    replace: '? crashes',
  },
]
