// Bugs in scheduled delivery that the scenario `schedules` must find.

import type { Mutation } from './mutate.ts'

const INDEX = 'src/core/schedules/schedule-index.js'
const BROKER = 'src/broker/schedules'

export const SCHEDULE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'move the cursor before the delivery',
    file: `${BROKER}/dispatcher.js`,
    find: 'delivering.bytes += bytes;',
    replace: 'delivering.bytes += bytes; this.deliveredTo = last.offset + 1;',
  },
  {
    name: 'deliver under a source for each broker',
    file: `${BROKER}/delivery.js`,
    find: 'deliverySource(log.runtime.topic.topicId)',
    replace: 'deliverySource(log.runtime.topic.topicId) + deps.options.nodeId',
  },
  {
    name: "fire by the broker's own clock",
    file: `${BROKER}/clock.js`,
    find: 'ports.clock.wall() : wallClocks.earliest(false)',
    replace: 'ports.clock.wall() : ports.clock.wall()',
  },
  {
    name: 'answer that a fired record is cancelled',
    file: INDEX,
    find: "=== FIRED ? 'too-late' :",
    replace: "=== FIRED && this.undelivered.size === 0 ? 'too-late' :",
  },
  {
    name: 'forget an id before its ten minutes',
    file: `${BROKER}/log-replica.js`,
    find: 'const offset = isOld ? (oldest?.position ?? 0) : 0;',
    replace: 'const offset = this.samples.at(this.samples.size - 2)?.position ?? 0;',
  },
  {
    name: 'deliver equal due times in reverse',
    file: INDEX,
    find: 'slots.float(a, OFFSET) < slots.float(b, OFFSET)',
    replace: 'slots.float(a, OFFSET) > slots.float(b, OFFSET)',
  },
  {
    name: 'accept a tick again',
    file: INDEX,
    find: 'command.tickMs <= series.afterMs',
    replace: 'command.tickMs < series.afterMs',
  },
  {
    name: 'start a series again at each declaration',
    file: INDEX,
    find: 'same?.cron === cron &&',
    replace: 'false &&',
  },
  {
    name: 'compact the remembered records away',
    file: INDEX,
    find: 'anchors.has(offset) || add(offset)',
    replace:
      'anchors.has(offset) || ![...this.waiting()].some((each) => each.offset === offset) || add(offset)',
  },
  {
    name: 'keep an index that compaction has overtaken',
    file: `${BROKER}/log-replica.js`,
    find: 'generation !== this.generation &&',
    replace: 'false &&',
  },
  {
    name: 'never compact the log unasked',
    file: 'src/broker/compaction/schedule-logs.js',
    find: '!isPaused && isWorthwhile(plan)',
    replace: 'false',
  },
  {
    name: "restore the target's positions under the old log's id",
    file: 'src/broker/object-storage/restore/pipelines.js',
    find: 'savedId ? source.replace(',
    replace: "savedId && !source.endsWith('schedules') ? source.replace(",
  },
  {
    name: 'save a cursor that is ahead of the target',
    file: 'src/broker/object-storage/backup/cut.js',
    find: 'const cursors = cursorsOf(logs, await this.endsInHold(logs));',
    replace: '',
    also: {
      file: 'src/broker/object-storage/backup/cut.js',
      find: 'await this.extendInputs(ends);',
      replace:
        'await this.extendInputs(ends); await new Promise((done) => ports.clock.after(300, done)); const cursors = cursorsOf(logs, await this.endsInHold(logs));',
    },
  },
]
