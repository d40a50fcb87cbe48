// Mutations that break SWIM and Lifeguard rules. The simulation in test/unit/core/swim must detect them.

import type { Mutation } from './mutate.ts'

export const SWIM_MUTATIONS: readonly Mutation[] = [
  {
    name: 'never refute a suspicion',
    file: 'src/core/swim/membership.js',
    find: 'this.raise(member.incarnation, {});',
    replace: '',
  },
  {
    name: 'accept a stale incarnation',
    file: 'src/core/swim/order.js',
    find: 'a.incarnation - b.incarnation || RANK[a.state] - RANK[b.state]',
    replace: 'RANK[a.state] - RANK[b.state] || a.incarnation - b.incarnation',
  },
  {
    name: 'let the latest update win within an incarnation',
    file: 'src/core/swim/membership.js',
    find: 'if (order < 0)\n            return;',
    replace: 'if (order < 0 && compareBoots(member, record.member) !== 0)\n            return;',
  },
  {
    name: 'never probe dead members again',
    file: 'src/core/swim/failure-detector.js',
    find: 'if (host.now < record.probeAt)',
    replace: 'if (true)',
  },
  {
    name: 'ignore the boot count',
    file: 'src/core/swim/order.js',
    find: 'return a.boot - b.boot || a.nonce - b.nonce;',
    replace: 'return 0;',
  },
  {
    name: 'let two starts claim one boot count',
    file: 'src/core/swim/order.js',
    find: 'a.boot - b.boot || a.nonce - b.nonce',
    replace: 'a.boot - b.boot',
  },
  {
    name: 'send no indirect probes',
    file: 'src/core/swim/failure-detector.js',
    find: '.slice(0, host.options.settings.helpers)',
    replace: '.slice(0, 0)',
  },
  {
    name: 'do not notify a member that it is suspected',
    file: 'src/core/swim/swim.js',
    find: "member.state === 'suspect' || member.state === 'dead'",
    replace: 'false',
  },
  {
    name: 'never shorten a suspicion that others confirm',
    file: 'src/core/swim/membership.js',
    find: 'Math.max(0, suspectedBy.length - 1)',
    replace: '0',
  },
  {
    name: 'never declare a suspected member dead',
    file: 'src/core/swim/membership.js',
    find: 'if (now >= this.deathDeadline(record))',
    replace: 'if (false)',
  },
  {
    name: 'suspect peers after a local pause',
    file: 'src/core/swim/swim.js',
    find: 'this.detector.shift(late);\n        this.membership.shift(late);',
    replace: '',
  },
  {
    name: 'never extend timeouts after failed probes',
    file: 'src/core/swim/health.js',
    find: 'Math.min(SCORE_MAX, this.score + by)',
    replace: '0',
  },
  {
    name: 'trust death reports from across a partition',
    file: 'src/core/swim/membership.js',
    find: "member.state === 'dead' && reporter !== undefined",
    replace: 'false',
  },
  {
    name: 'leave without announcing it',
    file: 'src/core/swim/swim.js',
    find: 'if (this.gracefulLeave !== undefined)\n            return this.gracefulLeave.announce();',
    replace: 'if (this.gracefulLeave !== undefined)\n            return;',
    also: {
      file: 'src/core/swim/graceful-leave.js',
      find: 'this.unacked().length === 0',
      replace: 'true',
    },
  },
  {
    name: 'exceed the packet size limit with gossip',
    file: 'src/core/swim/gossip.js',
    find: 'bytes > freeBytes || count === UPDATES_MAX',
    replace: 'count === UPDATES_MAX',
  },
  {
    name: 'retransmit gossip without limit',
    file: 'src/core/swim/gossip.js',
    find: 'if (broadcast.transmits >= times)',
    replace: 'if (false)',
  },
  {
    name: 'accept gossip with an older term',
    file: 'src/core/swim/swim.js',
    find: 'known.term >= hint.term',
    replace: 'known.term === hint.term',
  },
]
