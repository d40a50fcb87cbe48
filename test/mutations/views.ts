// Bugs in partial views of the metadata, and in the features that rely on them. Those that need a
// particular sequence of events are judged by a scripted simulation.

import { type Judge, WIDE } from './judges.ts'
import type { JudgedMutation } from './mutate.ts'

const SHARDS = 'src/broker/metadata/shards'
const DEFERRED: Judge = {
  file: 'test/integration/server/deferred-shards.test.js',
  test: 'has no quorum',
}

function ofShards(test: string): Judge {
  return { file: 'test/unit/broker/metadata/shards/partial-views.test.js', test }
}

function scripted(test: string): Judge {
  return { file: 'test/integration/server/partial-views.test.js', test }
}

export const VIEW_MUTATIONS: readonly JudgedMutation[] = [
  {
    name: 'recovery deletes the files of an unknown topic',
    judge: DEFERRED,
    file: 'src/broker/maintenance/recovery.js',
    find: "metadata.topic(topicId) !== 'absent'",
    replace: "typeof metadata.topic(topicId) !== 'string'",
  },
  {
    name: 'recovery does not fetch the topics on disk',
    judge: scripted('a restarted broker'),
    file: 'src/broker/metadata/sharded-log.js',
    find: 'for (const topicId of topicIds) {',
    replace: 'for (const topicId of []) {',
  },
  {
    name: 'the flusher drops the entries of an unknown topic',
    judge: DEFERRED,
    file: 'src/storage/segment/writer.js',
    find: 'if (name === undefined)\n            throw new TopicDeleted',
    replace:
      'if (name === undefined || catalog.unavailable?.has(key.topicId)) throw new TopicDeleted',
  },
  {
    name: 'offset expiry removes the offsets of an unknown topic',
    judge: scripted('a coordinator removes'),
    file: 'src/broker/groups/offset-coordinator.js',
    find: "!topics.has(topicId) &&\n            metadata.topic(topicId) === 'absent' &&",
    replace: '!metadata.localTopics().has(topicId) &&',
    also: {
      file: 'src/broker/groups/offset-coordinator.js',
      find: 'const topics = await this.topicsOf(all);',
      replace: '',
    },
  },
  {
    name: 'authorisation allows an unknown topic, like one that does not exist yet',
    judge: scripted('a prefix grant'),
    file: 'src/broker/auth/guard.js',
    find: "if (topic === 'unknown')\n            return topic;",
    replace: "if (topic === 'unknown') return 'allowed';",
    also: {
      file: 'src/broker/auth/guard.js',
      find: "if (typeof topic === 'string')\n                return topic;",
      replace: "if (typeof topic === 'string') return topic === 'unknown' ? 'allowed' : topic;",
    },
  },
  {
    name: 'an evicted topic is reported as deleted',
    judge: WIDE,
    file: `${SHARDS}/views/partial-view.js`,
    find: 'this.covered.delete(hash);',
    replace: '',
  },
  {
    name: 'a held topic is evicted',
    judge: WIDE,
    file: `${SHARDS}/views/watches.js`,
    find: 'this.mustKeep(view, hash) ||',
    replace: 'this.pins.has(hash) ||',
  },
  {
    name: 'a topic is not sent to a new replica',
    judge: WIDE,
    file: `${SHARDS}/views/view-source.js`,
    find: 'topic === undefined ? [] : holdersOfChanges(topic, before)',
    replace: 'topic === undefined || before !== undefined ? [] : holdersOfChanges(topic, before)',
  },
  {
    name: 'a topic is not sent to a tail holder',
    judge: ofShards('only a tail'),
    file: `${SHARDS}/views/holders.js`,
    find: 'segment.tail?.holders ?? []',
    replace: '[]',
  },
  {
    name: 'an update is accepted after a lost one',
    judge: ofShards('a lost update'),
    file: `${SHARDS}/views/view-follower.js`,
    find: 'if (update.sequence !== subscription.sequence) {',
    replace: 'if (update.sequence < subscription.sequence) {',
    also: {
      file: `${SHARDS}/views/partial-view.js`,
      find: 'change.from !== last',
      replace: 'false',
    },
  },
  {
    name: 'a new source forgets the watches',
    judge: WIDE,
    file: `${SHARDS}/views/view-source.js`,
    find: 'for (const hash of start.covered) {',
    replace: 'for (const hash of []) {',
  },
  {
    name: 'a new member takes its view for the full copy, and checkpoints it',
    judge: WIDE,
    file: `${SHARDS}/shard-copy.js`,
    find: 'this.view = undefined;',
    replace:
      'this.view = undefined;\nif (full.appliedIndex === view.appliedIndex) full.state = view.state;',
  },
  {
    name: 'a topic that arrives late is opened unfenced',
    judge: DEFERRED,
    file: 'src/broker/topic-lifecycle.js',
    find: 'this.recovering = true;',
    replace: '',
  },
  {
    name: 'a lease does not wait for a change that is not sent yet',
    judge: ofShards('a lease needs every change'),
    file: `${SHARDS}/views/view-sources.js`,
    find: 'subscriber.entries.length + subscriber.added.size > 0 ?',
    replace: 'subscriber.added.size > 0 ?',
  },
  {
    name: 'a listing omits a shard',
    judge: WIDE,
    file: 'src/broker/listing/topic-list.js',
    find: 'wanted.push(this.wanted(shard, copy?.index));',
    replace: 'if (wanted.length < 2) wanted.push(this.wanted(shard, copy?.index));',
  },
  {
    name: 'the totals omit a shard that has not reported, and the cluster seems healthy',
    judge: scripted('does not count as settled'),
    file: 'src/broker/monitoring/topic-totals.js',
    find: 'this.unreported.add(shard);',
    replace: ';',
  },
]
