// Mutations that break the replication rules of docs/internals/protocols.md. Each is detected by a
// simulator if one finds it quickly, otherwise by a test.

import assert from 'node:assert/strict'
import { type Judge, REPLICATION, SEGMENT, SHARDS, STORAGE } from './judges.ts'
import { SEGMENT_MUTATIONS } from './segment.ts'
import type { JudgedMutation } from './storage.ts'

function ofSegments(name: string): JudgedMutation {
  const mutation = SEGMENT_MUTATIONS.find((one) => one.name === name)
  assert.ok(mutation !== undefined, name)
  return { ...mutation, judge: SEGMENT }
}

function onThreeBrokers(test: string): Judge {
  return { file: 'test/integration/broker/replication/replication.test.js', test }
}

function dialogue(test: string): Judge {
  return { file: 'test/unit/core/segment/reconciler-transcripts.test.js', test }
}

export const REPLICATION_MUTATIONS: readonly JudgedMutation[] = [
  // Replicas.
  {
    name: 'acknowledge before one follower',
    judge: REPLICATION,
    file: 'src/core/segment/leader.js',
    find: 'for (const { acked } of this.following)',
    replace: 'for (const { acked } of this.following.slice(1))',
  },
  ofSegments('accept a gap'),
  ofSegments('serve above the high watermark'),
  {
    name: 'a follower that answers out of range',
    judge: onThreeBrokers('a follower returns an empty read'),
    file: 'src/broker/read/cursor.js',
    find: 'if (this.offset <= end || !this.hasAuthoritativeEnd || this.mayBeSealed)',
    replace: 'if (this.offset <= end)',
  },
  ofSegments('accept without a lease'),
  {
    name: 'accept without asking for the lease',
    judge: onThreeBrokers('a leader without a lease appends nothing'),
    file: 'src/broker/range/leader.js',
    find: 'if (!context.leased(copy.key))\n            return false;',
    replace: '',
  },
  ofSegments('resume after a time-out with an end outstanding'),
  // Fences.
  ofSegments('skip the fence'),
  {
    name: 'answer a fence without telling the follower',
    judge: onThreeBrokers('a fenced follower accepts no more entries'),
    file: 'src/broker/control/local-replicas.js',
    find: 'await fenceLive(copy);',
    replace: '',
  },
  {
    name: 'fence in memory only',
    judge: onThreeBrokers('responds to a fence only after its in-flight entries are durable'),
    file: 'src/broker/control/local-replicas.js',
    find: 'await copy.openLog().fence();',
    replace: '',
  },
  {
    name: 'answer a fence before earlier entries of the same sync',
    judge: onThreeBrokers('responds to a fence only after its in-flight entries are durable'),
    file: 'src/broker/control/local-replicas.js',
    find: 'await copy.openLog().fence();',
    replace: 'void copy.openLog().fence();',
    also: {
      file: 'src/broker/control/local-replicas.js',
      find: 'end: log?.durableEnd ?? 0,',
      replace: 'end: log?.end ?? 0,',
    },
  },
  ofSegments('believe an unsure answer'),
  {
    name: "let an answer outlive its sender's boot",
    judge: dialogue('a fence response from an earlier boot'),
    file: 'src/core/segment/fencing.js',
    find: 'if (held === undefined || held.answer.boot >= boot)\n            return;',
    replace: 'return;',
  },
  ofSegments('guess the end when no replica responds'),
  // Ends.
  {
    name: 'seal below a reported high watermark',
    judge: dialogue('no seal below a reported high watermark'),
    file: 'src/core/segment/report.js',
    find: 'export function isDamaged(',
    replace: 'export function isDamaged() { return false; }\nexport function wasDamaged(',
  },
  {
    name: 'count an end whose tail is on too few disks',
    judge: REPLICATION,
    file: 'src/broker/staging/stager.js',
    find: 'await Promise.all(stored)',
    replace: '[await stored[0]]',
  },
  {
    name: 'treat a staged segment as committed',
    judge: REPLICATION,
    file: 'src/broker/staging/stager.js',
    find: 'job.outcome = await this.outcome(job);',
    replace:
      'job.outcome = await this.outcome(job);\n' +
      "        if ('nextOffsets' in job.outcome && this.isCurrent(job)) {\n" +
      "            job.copy.role.segment?.onMetadataChanged?.({ state: 'sealed', endEntry: job.order.end });\n" +
      '            job.copy.role.onProgress?.();\n' +
      '        }',
  },
  ofSegments('ignore the attempt'),
  {
    name: "a new coordinator that acts before its own term's entry",
    judge: SHARDS,
    file: 'src/broker/metadata/shards/raft-groups.js',
    find: 'this.host.copyOf(shard).appliedTerm === raft.term ? raft.term : undefined',
    replace: 'raft.term',
  },
  ofSegments("drop the old replica before the new one's proof"),
  {
    name: 'ignore which replicas a change was right for',
    judge: {
      file: 'test/unit/core/metadata/machine.test.js',
      test: 'based on an outdated replica set',
    },
    file: 'src/core/metadata/segments.js',
    find: 'if (seen.length > 0 && seen.join() !== segment.replicas.join()) {',
    replace: 'if (false) {',
  },
  // Clocks.
  {
    name: 'base retention on the local wall clock',
    judge: REPLICATION,
    file: 'src/broker/common/wall-clocks.js',
    find: 'return medians([...others, this.ports.clock.wall()])[0];',
    replace: 'return this.ports.clock.wall();',
  },
  // Restarts.
  {
    name: 'answer from recovery before it is durable',
    judge: STORAGE,
    file: 'src/storage/segment/writer.js',
    find: 'this.unconfirmed = unconfirmed;',
    replace: 'this.unconfirmed = false;',
  },
  {
    name: 'resume an open segment after a restart',
    judge: REPLICATION,
    file: 'src/broker/range/range-replica.js',
    find: 'this.fenced = fenced || context.store.find(this.key) !== undefined;',
    replace: 'this.fenced = false;',
  },
  // Latency.
  {
    name: 'send the entries of all segments first in, first out',
    judge: { file: 'test/unit/broker/transport/data/bounds.test.js', test: 'holds no more memory' },
    file: 'src/broker/transport/data/data-frame-writer.js',
    find: 'this.blocked = !connection.write(buffers);',
    replace: 'connection.write(buffers);',
  },
  {
    name: 'send bulk traffic on the replication connection',
    judge: { file: 'test/unit/broker/transport/data/sharing.test.js', test: 'the bulk lane' },
    file: 'src/broker/transport/data/data-transport.js',
    find: 'this.bulk = lane(true);',
    replace: 'this.bulk = this.main;',
  },
  {
    name: 'tell followers the high watermark late',
    judge: {
      file: 'test/integration/broker/replication/tail-latency.test.js',
      test: 'tail latency',
    },
    file: 'src/broker/replication/channels.js',
    find: 'this.clock.after(WATERMARK_DELAY_MS,',
    replace: 'this.clock.after(15,',
  },
]
