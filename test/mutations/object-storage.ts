// Bugs in tiering and backups. The combined scenario finds most in its runs with an object store.

import type { JudgedMutation, Mutation } from './mutate.ts'

export const OBJECT_STORAGE_MUTATIONS: readonly (Mutation | JudgedMutation)[] = [
  {
    name: 'local copies are deleted before the upload is recorded',
    file: 'src/broker/object-storage/tiering/offloader.js',
    find: '!(isOffloaded(one) || needsUpload(one))',
    replace: '!isOffloaded(one)',
    also: {
      file: 'src/core/metadata/uploads.js',
      find: '(segment.upload !== undefined || segment.endEntry === 0)',
      replace: 'true',
    },
  },
  {
    name: 'objects are deleted although a manifest needs them',
    file: 'src/broker/object-storage/deletion/backup-references.js',
    find: 'unused.delete(dir);',
    replace: ';',
  },
  {
    name: 'a backup has the uploaded inputs of a compaction instead of its outputs',
    file: 'src/core/metadata/compaction.js',
    find: 'const segments = [...outputs.map(sealedSegment),',
    replace: `const old = range.segments
        .slice(0, inputs.length)
        .flatMap((one) => globalThis.inputs?.get(topic.topicId + one.generation) ?? one);
      if (topic.policy.cleanupPolicy === 'compact' && old.every((one) => one.upload || !one.endEntry))
        for (const [i, { generation }] of outputs.entries())
          (globalThis.inputs ??= new Map()).set(topic.topicId + generation, i === 0 ? old : []);
      const segments = [...outputs.map(sealedSegment),`,
    also: [
      // The next two are harmless. They keep the uploads of the inputs available.
      {
        file: 'src/broker/compaction/compactor.js',
        find: 'if (isTaken ||',
        replace: `const isTiered = plan.topic.policy.remoteStorage === 'enabled';
          if (isTiered && inputsOf(plan).some((one) => one.endEntry > 0 && !one.upload)) continue;
          if (isTaken ||`,
      },
      {
        file: 'src/broker/object-storage/deletion/object-collector.js',
        find: 'await removeAll(store, keys);',
        replace: '',
      },
      {
        file: 'src/broker/object-storage/backup/topic-uploads.js',
        find: 'this.job.retry(() => this.deps.metadata.readBarrier({ topicId }))',
        replace: `this.job.retry(() => this.deps.metadata.readBarrier({ topicId })).then((topic) => {
          const stale = (one) => globalThis.inputs?.get(topicId + one.generation) ?? one;
          const ranges = topic?.ranges.map((of) => ({ ...of, segments: of.segments.flatMap(stale) }));
          return topic && { ...topic, ranges };
        })`,
      },
    ],
  },
  {
    name: 'a backup leaves out the open segments',
    file: 'src/broker/object-storage/backup/range-ends.js',
    find: 'topic.ends[firstPartition + i] = end;',
    replace: '',
  },
  {
    name: 'backup: a restore does not pin its backup',
    file: 'src/broker/object-storage/jobs/job-pins.js',
    find: 'backupId: this.job.backupId, topicIds',
    replace: 'topicIds',
  },
  {
    name: 'backup: local copies are deleted without reading the upload back',
    file: 'src/broker/object-storage/tiering/offloader.js',
    find: 'if (await this.isSound(topic, { range, segment }))',
    replace: '',
  },
  {
    name: 'backup: each topic ends where its upload has got to, which tears transfers',
    judge: {
      file: 'test/integration/object-storage/backup-cut.test.js',
      test: 'rolled at different times',
    },
    file: 'src/broker/object-storage/backup/backup.js',
    find: 'topic = trimTopic(topic, found);',
    replace: '',
  },
  {
    name: 'backup: the positions of pipelines are not restored',
    judge: {
      file: 'test/integration/object-storage/backup-cut.test.js',
      test: 'chained pipelines',
    },
    file: 'src/broker/object-storage/restore/pipelines.js',
    find: 'if (positions.length === 0)',
    replace: 'if (true)',
  },
]
