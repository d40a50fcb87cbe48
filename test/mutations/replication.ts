// Mutations that break the replication rules of docs/internals/replication.md. Each is detected by a
// simulator if one finds it quickly, otherwise by a test.

import assert from 'node:assert/strict'
import { type Judge, REPLICATION, SEGMENT, SHARDS, STORAGE } from './judges.ts'
import type { JudgedMutation } from './mutate.ts'
import { SEGMENT_MUTATIONS, WITHOUT_PROOF } from './segment.ts'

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

function stagingLog(test: string): Judge {
  return { file: 'test/unit/storage/staging/log.test.js', test }
}

export const REPLICATION_MUTATIONS: readonly JudgedMutation[] = [
  // Kafka producers.
  {
    name: 'forward a batch without a sequence again when its outcome is unknown',
    judge: {
      file: 'test/integration/listeners/kafka/former-leaders.test.js',
      test: 'when its answer is lost',
    },
    file: 'src/broker/forwarding/ordered/partition-queue.js',
    find: 'isSequenced(queued) && ',
    replace: '',
  },
  // Replicas.
  {
    name: 'acknowledge without waiting for one of the followers',
    judge: REPLICATION,
    file: 'src/core/segment/leader.js',
    find: 'for (const { acked } of this.following)',
    replace: 'for (const { acked } of this.following.slice(1))',
  },
  ofSegments('accept an entry after a gap on a follower'),
  ofSegments('serve reads above the high watermark'),
  {
    name: 'return an out-of-range error from a lagging follower',
    judge: onThreeBrokers('a follower returns an empty read'),
    file: 'src/broker/read/cursor.js',
    find: 'this.offset > end && this.knowsEnd(this.replica()) ?',
    replace: 'this.offset > end ?',
  },
  ofSegments('accept writes without a lease'),
  {
    name: 'accept writes without checking the lease',
    judge: onThreeBrokers('a leader without a lease appends nothing'),
    file: 'src/broker/range/leader.js',
    find: 'if (!context.leased(replica.key))\n            return false;',
    replace: '',
  },
  ofSegments('resume appends after a timeout while a seal is pending'),
  // The staging log.
  {
    name: 'acknowledge a staged record without a sync',
    judge: stagingLog('survives a crash'),
    file: 'src/storage/staging/log.js',
    find: 'await file.sync();',
    replace: '',
  },
  {
    name: 'append to the staging log without syncing its directory',
    judge: stagingLog('survives a crash'),
    file: 'src/storage/staging/log.js',
    find: 'disk.syncDir(STAGED_DIR), ',
    replace: '',
  },
  {
    name: 'append to the staging log after a failed sync',
    judge: stagingLog('after a failed sync'),
    file: 'src/storage/staging/log.js',
    find: 'throw this.failure;',
    replace: ';',
  },
  {
    name: 'accept a staged record with a wrong checksum',
    judge: stagingLog('a flipped bit'),
    file: 'src/storage/staging/log-format.js',
    find: 'crc32cOf(file, at + 8, at + length, salt) === getU32(file, at + 4)',
    replace: 'true',
  },
  // The coordinator's queue.
  {
    name: "deliver a queued end to the segment's successor",
    judge: { file: 'test/unit/broker/coordinator/many-ranges.test.js', test: 'a queued end' },
    file: 'src/broker/coordinator/range-reconcile-queue.js',
    find: 'if (event.segment === task.open.segment)',
    replace: '',
  },
  {
    name: "count a lease from the reconciler's start instead of its latest confirmation",
    judge: { file: 'test/unit/broker/coordinator/many-ranges.test.js', test: 'at most 60 ranges' },
    file: 'src/broker/coordinator/range-reconcile-queue.js',
    find: 'reconciler.onLeaseConfirmed(leaderOf(open), led.confirmedMs(leaderOf(open)));',
    replace: '',
  },
  // Fences.
  ofSegments('acknowledge a fence without fencing the follower'),
  {
    name: 'answer a fence without fencing the running follower',
    judge: onThreeBrokers('a fenced follower accepts no more entries'),
    file: 'src/broker/control/local-replicas.js',
    find: 'await fenceLive(replica);',
    replace: '',
  },
  {
    name: 'fence in memory only',
    judge: onThreeBrokers('responds to a fence only after its in-flight entries are durable'),
    file: 'src/broker/control/local-replicas.js',
    find: 'await replica.openLog().fence();',
    replace: '',
  },
  {
    name: 'answer a fence before earlier entries are durable',
    judge: onThreeBrokers('responds to a fence only after its in-flight entries are durable'),
    file: 'src/broker/control/local-replicas.js',
    find: 'await replica.openLog().fence();',
    replace: 'void replica.openLog().fence();',
    also: {
      file: 'src/broker/control/local-replicas.js',
      find: 'end: log?.durableEnd ?? 0,',
      replace: 'end: log?.end ?? 0,',
    },
  },
  ofSegments('trust a fence response from a replica that may have lost entries'),
  {
    name: 'end a segment on the response of one restarted broker',
    judge: {
      file: 'test/unit/core/segment/range-reconciler.test.js',
      test: 'a restarted replica does not end its segment alone',
    },
    ...WITHOUT_PROOF,
  },
  {
    name: 'keep a fence response after its sender has restarted',
    judge: dialogue('a fence response from an earlier boot'),
    file: 'src/core/segment/fencing.js',
    find: 'if (stored === undefined || stored.answer.boot >= boot)\n            return;',
    replace: 'return;',
  },
  ofSegments("guess a segment's end when no replica responds"),
  // Ends.
  {
    name: 'seal below a reported high watermark',
    judge: dialogue('no seal below a reported high watermark'),
    file: 'src/core/segment/reconciler-log.js',
    find: 'export function isDamaged(',
    replace: 'export function isDamaged() { return false; }\nexport function wasDamaged(',
  },
  {
    name: 'seal when the staged entries are stored on only one replica',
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
      "            job.replica.role.segment?.onMetadataChanged?.({ state: 'sealed', endEntry: job.order.end });\n" +
      '            job.replica.role.onProgress?.();\n' +
      '        }',
  },
  ofSegments('accept a seal with a stale attempt number'),
  {
    name: 'act as coordinator before applying an entry of the current term',
    judge: SHARDS,
    file: 'src/broker/metadata/shards/raft-groups.js',
    find: 'view === undefined && full.appliedTerm === raft.term ? raft.term : undefined',
    replace: 'raft.term',
  },
  ofSegments('drop the old replica before the new one is verified'),
  {
    name: 'apply a replica change that is based on an outdated replica set',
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
    name: 'report recovered entries before they are durable',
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
  {
    name: 'prove a copy from memory before another is dropped',
    judge: {
      file: 'test/integration/broker/repair/background-work.test.js',
      test: 'a drain finds',
    },
    file: 'src/broker/control/local-replicas.js',
    find: 'this.mayAnswerFromMemory(found)',
    replace: 'true',
  },
  {
    name: 'keep the digest of entries that a seal has dropped',
    judge: { file: 'test/unit/storage/segment/flush-digest.test.js', test: 'a seal has dropped' },
    file: 'src/storage/segment/flush-digest.js',
    find: 'if (end < this.end)',
    replace: 'if (false)',
  },
  {
    name: 'accept a copied file with another digest',
    judge: { file: 'test/unit/storage/copy/receive-file.test.js', test: 'an invalid file' },
    file: 'src/storage/copy/incoming-file.js',
    find: 'if (found !== digest)',
    replace: 'if (false)',
  },
  {
    name: 'trust the only copy without reading it back',
    judge: { file: 'test/integration/broker/repair/file-copy.test.js', test: 'the only one' },
    file: 'src/broker/repair/segment-repairer.js',
    find: 'isProven && keepsOther',
    replace: 'isProven',
  },
  // Latency.
  {
    name: 'ignore backpressure on the replication connection',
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
    name: 'delay sending the high watermark to followers',
    judge: {
      file: 'test/integration/broker/replication/tail-latency.test.js',
      test: 'tail latency',
    },
    file: 'src/broker/replication/channels.js',
    find: 'intervalMs: WATERMARK_DELAY_MS,',
    replace: 'intervalMs: 15,',
  },
]
