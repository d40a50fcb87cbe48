// Mutations that break replication rules in the segment state machines or in their simulated host.
// The simulation in test/unit/core/segment must detect them.

import type { Edit, Mutation } from './mutate.ts'

/** The check that a fenced end has enough witnesses, which also stops other wrong ends. */
export const WITHOUT_PROOF: Edit = {
  file: 'src/core/segment/fencing.js',
  find: 'if (witnesses.some(({ answer }) => answer.hasRestarted !== true))',
  replace: 'if (true)',
}

export const SEGMENT_MUTATIONS: readonly Mutation[] = [
  // Replicas.
  {
    name: 'acknowledge without waiting for one of the followers',
    file: 'src/core/segment/leader.js',
    find: 'for (const { acked } of this.following)',
    replace: 'for (const { acked } of this.following.slice(1))',
  },
  {
    name: 'leave a failed follower out of the high watermark',
    file: 'src/core/segment/leader.js',
    find: 'for (const { acked } of this.following)',
    replace: 'for (const { acked } of this.following.filter((one) => one.failure === undefined))',
  },
  {
    name: 'resume appends after a timeout while a seal is pending',
    file: 'src/core/segment/leader.js',
    find: 'this.needsCancel = nowMs - this.frozenSinceMs >= timing.frozenTimeoutMs;',
    replace: 'if (nowMs - this.frozenSinceMs >= timing.frozenTimeoutMs) this.unfreeze();',
  },
  {
    name: 'resume appends without a new seal attempt number',
    file: 'src/core/segment/leader.js',
    find: 'if (committed.attempt <= this.attempt)',
    replace: 'if (committed.attempt < this.attempt)',
  },
  {
    name: 'accept an entry after a gap on a follower',
    file: 'src/core/segment/follower.js',
    find: 'if (entryNumber !== next) {',
    replace: 'if (entryNumber < next) {',
  },
  {
    name: 'accept entries after a fence',
    file: 'src/core/segment/follower.js',
    find: 'if (fencedAt !== undefined)\n            return { refuse: `the',
    replace: 'if (false)\n            return { refuse: `the',
    also: [
      {
        file: 'src/core/segment/follower.js',
        find: '!this.fenced && this.sealedAt === undefined,',
        replace: 'true,',
      },
      {
        file: 'src/core/segment/follower.js',
        find: 'return Math.min(this.durableEnd, this.fencedAt ?? this.durableEnd);',
        replace: 'return this.durableEnd;',
      },
    ],
  },
  {
    name: 'answer a fence before earlier entries are durable',
    file: 'src/core/segment/follower.js',
    find: 'this.fencedAt ??= this.next;',
    replace: 'this.fencedAt ??= this.next; this.fenceIsDurable = true;',
  },
  {
    name: 'serve reads above the high watermark',
    file: 'src/core/segment/follower.js',
    find: 'return Math.min(this.leaderHighWatermark, this.durableEnd);',
    replace: 'return this.durableEnd;',
  },
  // Leases.
  {
    name: 'accept writes without a lease',
    file: 'src/core/segment/lease-table.js',
    find: 'hasLease(shard, key, appliedIndex, nowMs) {',
    replace: 'hasLease(shard, key, appliedIndex, nowMs) { return true;',
  },
  {
    name: 'confirm the lease of a segment that is fenced',
    file: 'test/unit/core/segment/simulation/coordinator.js',
    find: 'const withheld = reconciler.isLeaseWithheld && open !== undefined ? [open.segment] : [];',
    replace: 'const withheld = [];',
  },
  {
    name: 'open a successor while the old leader may hold a lease',
    file: 'src/core/segment/open-segment.js',
    find: 'return !this.leaderStopped && nowMs - grantedMs < leaseGraceMs;',
    replace: 'return false;',
  },
  {
    name: 'keep the reported end of a cancelled seal attempt',
    file: 'src/core/segment/open-segment.js',
    find: 'this.attempt = attempt;\n        this.reportedEnd = undefined;',
    replace: 'this.attempt = attempt;',
  },
  {
    name: 'ignore leases granted before a coordinator election',
    file: 'src/core/segment/lease-grantor.js',
    find: 'led.last.get(node) ?? led.electedAtMs',
    replace: 'led.last.get(node) ?? Number.NEGATIVE_INFINITY',
  },
  // Ends.
  {
    name: 'acknowledge a fence without fencing the follower',
    file: 'src/core/segment/follower.js',
    find: 'this.fencedAt ??= this.next;',
    replace: 'this.fenceIsDurable = true;',
  },
  {
    name: 'trust a fence response from a replica that may have lost entries',
    file: 'src/core/segment/fencing.js',
    find: 'if (answer.unsure === undefined && counts(node))',
    replace: 'if (counts(node))',
    also: [
      {
        file: 'src/core/segment/fencing.js',
        find: 'return answer?.unsure === undefined && answer?.end',
        replace: 'return answer?.end',
      },
      WITHOUT_PROOF,
    ],
  },
  {
    name: "guess a segment's end when no replica responds",
    file: 'src/core/segment/fencing.js',
    find: 'if (end < 0)\n            return undefined;',
    replace: 'if (end < 0)\n            return { end: 0, holders: [...this.replicas] };',
    also: [
      {
        file: 'src/core/segment/fencing.js',
        find: 'nowMs - Math.max(first, ...askedMs)',
        replace: 'nowMs - Math.min(first, this.sinceMs, ...askedMs)',
      },
      WITHOUT_PROOF,
    ],
  },
  {
    name: 'accept a seal with a stale attempt number',
    file: 'src/core/metadata/segments.js',
    find: 'if (open.attempt !== end.attempt) {',
    replace: 'if (false) {',
  },
  {
    name: 'propose a roll before all new replicas have stored the staged data',
    file: 'test/unit/core/segment/simulation/staging.js',
    find: 'if (job.missing.size > 0 || job.outcome !== undefined)',
    replace: 'if (job.outcome !== undefined)',
  },
  {
    name: 'treat a staged segment as committed',
    file: 'test/unit/core/segment/simulation/staging.js',
    find: 'job.report(outcome);',
    replace:
      'job.report(outcome);\n' +
      "        if ('nextOffsets' in outcome) this.process.leading.get(job.order.segment)?.learned({ state: 'sealed', endEntry: job.order.end });",
  },
  // Sealed segments.
  {
    name: 'settle a segment when only one replica is complete',
    file: 'src/core/segment/sealed-segment-reconciler.js',
    find: 'remaining.every((node) => complete.includes(node))',
    replace: 'complete.length > 0',
  },
  {
    name: 'drop the old replica before the new one is verified',
    file: 'src/core/segment/sealed-segment-reconciler.js',
    find: 'const proven = remaining.filter((node) => candidates.conditionOf(node).isAlive && this.isProven(node, nowMs));',
    replace: 'const proven = remaining;',
  },
  // Restarts.
  {
    name: 'resume an open segment after a restart',
    file: 'test/unit/core/segment/simulation/process.js',
    find: "if (token === '' && this.boot > 1)",
    replace: 'if (false)',
    also: {
      file: 'test/unit/core/segment/simulation/process.js',
      find: 'for (const number of this.broker.disk.segments.keys())\n            this.fromBefore(number);',
      replace: '',
    },
  },
  {
    name: 'open a segment that was staged before a restart',
    file: 'test/unit/core/segment/simulation/process.js',
    find: '(staged === undefined || staged.boot !== this.boot)',
    replace: '(staged === undefined)',
  },
]
