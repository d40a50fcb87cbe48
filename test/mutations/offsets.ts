// Planted bugs in committed offsets.

import type { JudgedMutation } from './mutate.ts'

const RULES = 'src/core/offsets/rules.js'
const COORDINATOR = 'src/broker/groups/offset-coordinator.js'
const GROUP_START = 'src/client/group/group-start.js'
const START_TESTS = 'test/integration/groups/start-offsets.test.js'
const TAKEOVER_TESTS = 'test/integration/groups/takeover.test.js'
const STORE_TESTS = 'test/unit/core/offsets/offset-store.test.js'
const STORE = 'src/core/offsets/offset-store.js'
const PROGRESS_TESTS = 'test/unit/core/offsets/progress-table.test.js'
const RESTORE = 'src/broker/object-storage/restore/progress.js'
const RESTORE_JUDGE = {
  file: 'test/integration/object-storage/backup-progress.test.js',
  test: 'is cut at',
}

export const OFFSETS_MUTATIONS: readonly JudgedMutation[] = [
  {
    name: 'read the committed offset without waiting for the partition claim',
    file: COORDINATOR,
    find: 'await this.append({ ...request, type });',
    replace:
      'const claimed = this.append({ ...request, type }); if (!(await this.load(request.group))) await claimed;',
    judge: { file: 'test/integration/broker/offsets.test.js', test: 'still being replicated' },
  },
  {
    name: 'accept a commit with a stale epoch',
    file: RULES,
    find: 'if (epoch >= current)',
    replace: 'if (true)',
    judge: { file: STORE_TESTS, test: 'fences the previous owner' },
  },
  {
    name: 'let a delayed commit move the offset back',
    file: RULES,
    find: 'rewind || next.offset >= current.offset',
    replace: 'true',
    judge: { file: STORE_TESTS, test: 'moves back only' },
  },
  {
    name: 'give a recreated topic the offsets of its predecessor',
    file: RULES,
    find: 'function positionKey({ topicId, partition }) {',
    replace: 'function positionKey({ partition }, topicId) {',
    judge: { file: STORE_TESTS, test: 'another topic id' },
  },
  {
    name: 'take over partitions from a live member',
    file: 'src/core/group/heartbeat-ages.js',
    find: 'return this.hasExpired(member, nowMs);',
    replace: 'return true;',
    judge: { file: TAKEOVER_TESTS, test: 'by 60000 ms' },
  },
  {
    name: "count a broker stall towards its members' session timeouts",
    file: 'src/core/group/heartbeat-ages.js',
    find: 'nowMs - this.leadingAtMs > 1.5 * LEADING_CHECK_MS',
    replace: 'this.leadingAtMs < 0',
    judge: { file: TAKEOVER_TESTS, test: 'after a stall' },
  },
  {
    name: "start added partitions at 'latest'",
    file: GROUP_START,
    find: '!started || metadata === NOT_STARTED',
    replace: 'true',
    judge: { file: START_TESTS, test: 'while the group is down' },
  },
  {
    name: "commit a group's start offset for only one partition",
    file: GROUP_START,
    find: 'rewind: false, offsets }',
    replace: 'rewind: false, offsets: offsets.slice(0, 1) }',
    judge: { file: START_TESTS, test: 'start concurrently' },
  },
  {
    name: 'forget a position that moved without a delivery',
    file: 'src/client/consumer/feed.js',
    find: 'this.settings.onMoved?.(from.partition, position, isReset, Math.min(batch.hiddenFrom, position));',
    replace: '',
    judge: { file: 'test/integration/groups/positions.test.js', test: 'survives a crash' },
  },
  {
    name: 'keep progress after a commit without any',
    file: STORE,
    find: 'this.progress.discard(group, remove ?? put)',
    replace: 'undefined',
    judge: { file: PROGRESS_TESTS, test: 'a commit without progress' },
  },
  {
    name: 'keep progress when a group changes its kind',
    file: STORE,
    find: "if (kind !== 'native')",
    replace: 'if (false)',
    judge: { file: PROGRESS_TESTS, test: 'a change of kind' },
  },
  {
    name: 'keep the progress of a deleted group',
    file: STORE,
    find: 'this.progress.discard(command.group);',
    replace: '',
    judge: { file: PROGRESS_TESTS, test: 'deleting the group' },
  },
  {
    name: 'keep progress after a transaction has committed an offset',
    file: STORE,
    find: 'this.progress.discard(name, offsets)',
    replace: 'undefined',
    judge: { file: PROGRESS_TESTS, test: 'only when it commits' },
  },
  {
    name: 'keep older progress after a rewind',
    file: STORE,
    find: 'this.progress.discard(group, [next])',
    replace: 'undefined',
    judge: { file: PROGRESS_TESTS, test: 'a rewind with refused' },
  },
  {
    name: 'store the progress of a delayed commit',
    file: 'src/core/offsets/progress-table.js',
    find: 'progress.sequence < old.sequence',
    replace: 'false',
    judge: { file: PROGRESS_TESTS, test: 'delayed commit' },
  },
  {
    name: 'restore a position beyond the restored end',
    file: RESTORE,
    find: 'Math.min(progress.position, end)',
    replace: 'progress.position',
    judge: RESTORE_JUDGE,
  },
  {
    name: 'restore the attempts of a record beyond the restored end',
    file: RESTORE,
    find: 'cut(progress.records)',
    replace: 'progress.records',
    judge: RESTORE_JUDGE,
  },
]
