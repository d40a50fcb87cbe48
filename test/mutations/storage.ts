// Mutations that break the storage rules of docs/internals/storage.md in the compiled code.

import type { JudgedMutation, Mutation } from './mutate.ts'

export const STORAGE_MUTATIONS: readonly (Mutation | JudgedMutation)[] = [
  {
    name: 'skip fdatasync',
    file: 'src/storage/wal/files.js',
    find: "{ mode: 'write', durable: true, padded: true }",
    replace: "{ mode: 'write', padded: true }",
  },
  {
    name: 'acknowledge before the sync',
    file: 'src/storage/wal/group-log.js',
    find: 'await this.files.durable.write(buffers, at);',
    replace: 'this.files.durable.write(buffers, at).catch((error) => this.fail(error));',
  },
  {
    name: 'retry a failed sync',
    file: 'src/storage/segment/writer.js',
    find: 'await files.log.sync();',
    replace: 'await files.log.sync().catch(() => files.log.sync());',
  },
  {
    name: 'recycle a WAL file without a new salt',
    file: 'src/storage/wal/files.js',
    find: 'const salt = getU32(random.bytes(4), 0);',
    replace: 'const salt = 7;',
  },
  {
    name: 'reuse a WAL file before its entries are synced elsewhere',
    file: 'src/storage/flusher.js',
    find: 'this.env.releaseBelow(Math.min(least, wal.nextLsn));',
    replace: 'this.env.releaseBelow(wal.nextLsn);',
  },
  {
    name: 'skip WAL damage without reporting the loss',
    file: 'src/storage/wal/accept.js',
    find: 'lost.push(lostSpan(cursor, endLsn, before, run));',
    replace: '',
  },
  {
    name: "skip the check of a batch's CRC",
    file: 'src/storage/segment/check.js',
    find: 'if (!batchCrcMatches(entry.batch)) {',
    replace: 'if (false) {',
  },
  {
    name: "skip the check of a piece's CRC",
    file: 'src/storage/segment/check.js',
    find: 'at === end && crc === actual',
    replace: 'at === end',
  },
  {
    name: "skip the check of a log record's CRC",
    file: 'src/storage/wal/record.js',
    find: 'return crc32cOf(bytes, at + 4, at + size, salt) === getU32(bytes, at) ? size : 0;',
    replace: 'return size;',
  },
  {
    name: 'count recovered entries as durable',
    file: 'src/storage/segment/writer.js',
    find: 'this.unconfirmed = unconfirmed;',
    replace: 'this.unconfirmed = false;',
  },
  {
    name: 'assume that segment data found at a restart was synced',
    file: 'src/storage/segment/open.js',
    find: 'await file.write([bytes], block.position);',
    replace: ';',
  },
  {
    name: 'forget the directory sync',
    file: 'src/storage/segment/writer.js',
    find: 'await this.syncDirs(files);',
    replace: 'this.dirsSynced = true;',
  },
  {
    name: 'apply a journal entry before its sync',
    file: 'src/broker/metadata/shards/raft-scheduler.js',
    find: 'this.host.journal.sync()',
    replace:
      '(this.host.journal.sync().catch((error) => this.host.failed(error)), Promise.resolve())',
  },
  {
    name: 'trust a rebuilt index over the entries',
    file: 'src/storage/segment/open.js',
    find: 'if (!trustIndex || blockEnd(block) > size)\n            return false;\n        if (block.firstEntry + block.entryCount > syncedEnd)\n            return false;',
    replace: 'if (blockEnd(block) > size)\n            return false;',
  },
  {
    name: 'drop unflushed entries from the cache under pressure',
    file: 'src/storage/cache/budget.js',
    find: 'oldest.tail.evictOne(oldest.end)',
    replace: 'oldest.tail.evictOne(Number.POSITIVE_INFINITY)',
  },
  {
    name: "overwrite the WAL's floor mark with the next group commit",
    // The simulator needs thousands of seeds to tear exactly this write.
    judge: { file: 'test/unit/storage/wal/reuse.test.js', test: 'does not overwrite the mark' },
    file: 'src/storage/wal/group-log.js',
    find: 'this.files.position = at + GROUP_BYTES;',
    replace: '',
  },
]
